// facet/ap/key.h: one key of a copy, while an order works on it.
//
// After finish():
// 1. The sums of its segment and of its buckets, and the indexes of unsynchronised cells,
//    tombstones and deadlines, agree with its cells.
// 2. The ordinary key shows the cells that have a value, of the kind that wins. It is absent once
//    its deadline has passed, unless the key is revived. Sweeps go on with a long rebuild.
// 3. A deadline only hides the cells, because another copy may have renewed it, or may have more of
//    them. No merge removes them. They are removed when all owners agree, or for a client's command
//    after the whole key was read from the other copies.
#pragma once

#include <map>

#include "facet/ap/cell.h"
#include "facet/ap/copy.h"

namespace asterias::ap {

// What a copy remembers of a cell, and sends to no other.
struct Own {
    // Its name as an actor, or 0 until it writes. A copy that forgets a cell forgets this too, so
    // it never takes a write of its own for seen that the cell lacks.
    uint64_t epoch = 0;
    uint64_t writes = 0, weight = 0;  // that are not confirmed; the weight is of increments
    uint64_t mark = 0;                // drawn at the last of these writes
    bool operator==(const Own&) const = default;
    WIRE_FIELDS(epoch, writes, weight, mark)
};

struct Stored {
    Own own{};
    Bytes state{};
    WIRE_FIELDS(own, state)
};

struct KeyRecord {
    uint64_t digest = 0;               // of all its cells
    uint64_t elements = 0;             // cells, with tombstones
    std::array<uint64_t, 3> living{};  // of these with a value: fields, members, scores
    bool has_buckets = false;
    int64_t due_ms = 0;              // as in the index
    Bytes expired_to{}, built_to{};  // where these go on, if they have begun
    Stored head{};
    HybridTime written{};  // the latest label that a value has had
    WIRE_FIELDS(digest, elements, living[0], living[1], living[2], has_buckets, due_ms, expired_to,
                built_to, head, written)
};

class Key {
public:
    static constexpr HybridTime kEver{UINT64_MAX};
    // A cell while it is changed.
    struct Open {
        Bytes id;
        Cell cell;
        Own own;
        Stored before;
        bool had_value = false, was_tombstone = false;
    };

    Key(Copy& copy, Bytes id);
    void finish();

    const Bytes& id() const { return id_; }
    const KeyRecord& record() const { return record_; }
    // What its cells make of it, also behind its deadline.
    Kind kind() const;
    // It has a value of another kind, shown or not.
    bool has_other_than(Kind kind) const;
    // The number of its elements of this kind that have a value. Requires: a kind of collections.
    uint64_t count(Kind kind) const { return record_.living[static_cast<size_t>(kind) - 2]; }
    // Also one that has passed, or that does not hold for the string.
    bool has_deadline() const { return !head_.deadline.siblings.empty(); }
    bool is_expired() const { return deadline_ms_ && deadline_ms_ <= copy_.context().now_ms; }
    // A copy that did not know the deadline has written it afterwards. The ordinary key then has
    // the expired values too, and serves only to be listed and counted.
    bool is_revived() const { return is_expired() && record_.written > head_.lapse(); }
    bool is_built() const { return record_.built_to.empty(); }
    // The ordinary key cannot be read until a sweep has gone on.
    bool is_unfinished() const { return !is_built() || is_revived(); }
    // As Op::Version answers, and the same in all copies with the same cells.
    kv::Reply version() const;

    Stored stored(const Bytes& cell);
    Open open(const Bytes& cell);
    // True if its state has changed. `is_tracked`: then it counts as an unsynchronised write.
    bool save(Open& open, bool is_tracked = false);
    // Removes all values behind `from`, and last the head. Returns where to go on, if the budget
    // has ended first.
    std::optional<Bytes> remove_all(const Bytes& from, bool is_tracked, HybridTime until = kEver);
    std::optional<Bytes> remove_elements(const Bytes& from, bool is_tracked,
                                         HybridTime until = kEver);
    // Removes what was written before a passed deadline. False: the budget has ended first.
    bool expire();
    // The cells that have changed, behind the head.
    std::vector<Item> changes() const;

private:
    struct Shown {
        Kind kind;
        std::optional<Bytes> value;
    };

    uint64_t& living(Kind kind) { return record_.living[static_cast<size_t>(kind) - 2]; }
    void note_head(Cell head);
    void index(const Open& open, const Stored& now);
    void count_element(const Open& open, const Stored& now, uint64_t change);
    void show();
    void show_elements(Kind kind);
    void rebuild(Kind kind);
    kv::Reply run(kv::Command command);

    Copy& copy_;
    const Bytes id_;
    Bytes stored_;
    KeyRecord record_;
    Cell head_;
    int64_t deadline_ms_ = 0;
    // As the order found them.
    uint64_t digest_before_ = 0;
    std::array<uint64_t, 3> living_before_{};
    Kind kind_before_ = Kind::None;
    int64_t deadline_before_ = 0;
    bool was_revived_ = false;
    // Since then.
    std::map<Bytes, Bytes> changed_;  // the states of elements
    std::map<Bytes, Shown> to_show_;  // by cell
    std::optional<Bytes> string_;
};

}  // namespace asterias::ap
