// facet/ap/key.h: one key of a replica, while a request works on it.
//
// After finish():
// 1. The sums of its segment and of its buckets, and the indexes of unsynchronised cells,
//    tombstones and deadlines, agree with its cells.
// 2. The ordinary key shows the cells that have a value, of the kind that wins. It is absent once
//    its deadline has passed, unless the key is revived. Sweeps continue a long rebuild.
// 3. A deadline only hides the cells, because another replica may have renewed it, or may have more
//    of them. No merge removes them. They are removed when all owners agree, or for a client's
//    command after the whole key was read from the other replicas.
#pragma once

#include <map>

#include "base/check.h"
#include "base/prng.h"
#include "core/collection/collection.h"
#include "facet/ap/cell.h"
#include "facet/ap/request_batch.h"

namespace asterias::ap {

enum class Shelf : char {
    BucketSums = 'b',
    Elements = 'e',
    Keys = 'k',
    SegmentSums = 's',
    Unsynced = 'u',
    Due = 'x',
    Tombstones = 'z',
};

template <typename T>
T decoded(const Bytes& bytes) {
    auto value = members::decode<T>(bytes);
    CHECK(value.has_value(), "a record of a copy can be decoded");
    return std::move(*value);
}

// Access to one replica's records while a call is evaluated. The records are the elements of one
// collection, grouped by Shelf (docs/internals/formats/rings.md).
class Copy {
public:
    struct Head {
        uint64_t unsynced = 0;  // the number of unsynchronised writes
        bool is_sealed = false;
        uint64_t generation = 0;  // the newest catalogue version that moved cells to this replica
        bool operator==(const Head&) const = default;
        WIRE_FIELDS(unsynced, is_sealed, generation)
    };

    explicit Copy(kv::Run& run);
    // Stores the replica's Head record, if anything has changed.
    void finish();

    std::optional<Bytes> get(Shelf shelf, const Bytes& id);
    void put(Shelf shelf, const Bytes& id, Bytes value);
    void remove(Shelf shelf, const Bytes& id);
    void add_to_bucket(const Bytes& id, uint64_t change);
    void add_to_segment(size_t segment, uint64_t change);
    std::vector<uint64_t> segment_sums();
    static uint64_t sum_in(const Bytes& record) { return wire::Reader(record).u64(); }

    // each_below() and each_in() pass the ID and value of each record to `visit` until it returns
    // false. They start at `from`, and return the ID where they stopped, or nothing at the end.
    using Visit = std::function<bool(const Bytes& id, const Bytes& value)>;
    std::optional<Bytes> each_below(Shelf shelf, const Bytes& prefix, const Bytes& from,
                                    const Visit& visit);
    std::optional<Bytes> each_in(Shelf shelf, const Mask& mask, Bytes from, const Visit& visit);

    // Charges work to this call's budget. Work that can be deferred stops when it is used up.
    void spend(size_t cells, size_t bytes);
    bool has_budget() const { return cells_ < 2 * kPageCells && bytes_ < 2 * kPageBytes; }
    // Runs a normal command on the keys that clients see.
    kv::Reply run(kv::Command command);
    const kv::Context& context() const { return run_.context; }
    uint64_t draw() { return random_.next() | 1; }

    Head head;

private:
    Bytes key_of(Shelf shelf, const Bytes& id) const;
    void begin_change();

    kv::Run& run_;
    kv::Collection collection_;
    Bytes prefix_;
    Prng random_;
    size_t cells_ = 0, bytes_ = 0;
    Head stored_head_;
    bool has_changed_ = false;
};

// The state that a replica keeps for a cell and never sends to other replicas.
struct Own {
    // The replica's writer ID for this cell, or 0 before it writes. A dropped cell gets a new ID,
    // so that new writes do not claim to have seen the replica's writes from before the drop.
    uint64_t epoch = 0;
    uint64_t writes = 0, weight = 0;  // unconfirmed writes, and the weight of their increments
    uint64_t mark = 0;                // a random number drawn at the last unconfirmed write
    bool operator==(const Own&) const = default;
    WIRE_FIELDS(epoch, writes, weight, mark)
};

struct Stored {
    Own own{};
    Bytes state{};
    WIRE_FIELDS(own, state)
};

struct KeyRecord {
    uint64_t digest = 0;               // the digest of all cells of the key
    uint64_t elements = 0;             // the number of cells, including tombstones
    std::array<uint64_t, 3> living{};  // cells with a value: fields, members, scores
    bool has_buckets = false;
    int64_t due_ms = 0;              // the key's time in the index Shelf::Due
    Bytes expired_to{}, built_to{};  // where an unfinished expiry or rebuild resumes
    Stored head{};
    HybridTime written{};  // the latest timestamp that any value has had
    WIRE_FIELDS(digest, elements, living[0], living[1], living[2], has_buckets, due_ms, expired_to,
                built_to, head, written)
};

class Key {
public:
    static constexpr HybridTime kEver{UINT64_MAX};
    // A cell that is being changed.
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
    // Returns the kind that the cells give the key, even after its deadline.
    Kind kind() const;
    // Returns true if the key has a value of another kind, whether visible or not.
    bool has_other_than(Kind kind) const;
    // Returns the number of elements of this kind with a value. Requires: a collection kind.
    uint64_t count(Kind kind) const { return record_.living[static_cast<size_t>(kind) - 2]; }
    // Also returns true for a deadline that has passed, or that does not apply to the string.
    bool has_deadline() const { return head_.has_deadline(); }
    bool is_expired() const { return deadline_ms_ && deadline_ms_ <= copy_.context().now_ms; }
    // Returns true if a replica that did not know the deadline wrote the key after it. The ordinary
    // key then includes the expired values, and is used only for listing and counting.
    bool is_revived() const { return is_expired() && record_.written > head_.lapse(); }
    bool is_built() const { return record_.built_to.empty(); }
    // Returns true if the client-visible key is unreadable until background work has updated it.
    bool is_unfinished() const { return !is_built() || is_revived(); }
    // Returns the reply to Op::Version, which is equal on all replicas with the same cells.
    kv::Reply version() const;

    Stored stored(const Bytes& cell);
    Open open(const Bytes& cell);
    // Returns true if the cell changed. With `is_tracked`, the change is an unsynchronised write.
    bool save(Open& open, bool is_tracked = false);
    // Removes all values starting at `from`, and the head last. Returns the position at which to
    // resume if the budget ran out.
    std::optional<Bytes> remove_all(const Bytes& from, bool is_tracked, HybridTime until = kEver);
    std::optional<Bytes> remove_elements(const Bytes& from, bool is_tracked,
                                         HybridTime until = kEver);
    // Removes the values written before an expired deadline. Returns false if the budget ran out.
    bool expire();
    // Adds kNoDeadline to an open head, if all nodes know that version.
    void mark_no_deadline(Open& head, crdt::Actor actor, HybridTime label) const;
    // Returns the head followed by the changed cells, or nothing if the key is unchanged.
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
    // The key's state before the current request.
    uint64_t digest_before_ = 0;
    std::array<uint64_t, 3> living_before_{};
    Kind kind_before_ = Kind::None;
    int64_t deadline_before_ = 0;
    bool was_revived_ = false;
    // The changes that the current request has made.
    std::map<Bytes, Bytes> changed_;  // the new state of each changed element
    std::map<Bytes, Shown> to_show_;  // by cell
    std::optional<Bytes> string_;
};

}  // namespace asterias::ap
