// facet/ap/copy.h: access to one replica's records while a call is evaluated. The records are the
// elements of one collection, grouped by Shelf (docs/internals/formats/rings.md).
#pragma once

#include "base/check.h"
#include "base/prng.h"
#include "core/collection/collection.h"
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

}  // namespace asterias::ap
