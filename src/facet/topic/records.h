// facet/topic/records.h: the records of the list of topics and of the groups of logs, and their
// keys (docs/internals/formats/topics.md). Times are by the wall clock of a leader.
// Threading: values.
#pragma once

#include "base/big_endian.h"
#include "facet/topic/calls.h"

namespace asterias::topic {

// The first byte of an element's own key.
enum class Table : char {
    Cursor = 'c',   // in the list, by name: how far the changes of the source are appended
    Deleted = 'd',  // by name: the highest producer ID that the deleted topic had seen
    Name = 'n',     // by name: a Topic in the list, and a Definition in a group of logs
    Small = 'p',    // by topic ID, partition and Part
    Batch = 'z',    // by topic ID, partition and last offset
};

// The byte behind the partition in Table::Small.
enum class Part : char {
    Aborted = 'a',    // by the first offset of a transaction: nothing
    Block = 'b',      // by the last offset of kBlockBatches batches: their latest time
    Entry = 'e',      // by the last offset of a batch
    Head = 'h',       // once
    Key = 'k',        // by the key of a record: Latest
    Open = 'o',       // by the first offset of a transaction that has not ended: its producer
    Producer = 'p',   // by ID
    Replaced = 'r',   // by the offset of a record that compaction is to remove: nothing
    Tombstone = 't',  // by the offset of a record without a value: its key in Part::Key
    Unread = 'u',     // by the offset of its last record: Sightings
};
using kv::key_of;

// Appends the number, big-endian.
inline std::string with_number(std::string key, uint64_t number, int bytes = 8) {
    return std::move(key) + big_endian(number, bytes);
}
inline int64_t last_number_in(const Bytes& key) {
    return static_cast<int64_t>(from_big_endian(key.view()));
}

struct Number {
    int64_t number = 0;
    WIRE_FIELDS(number)
};

// The content of the collection.
struct StoreHead {
    uint64_t version = 0, topics = 0;  // of the list
    int64_t jumped = 0;                // of a group of logs: the sum of all jumps (going_back.h)
    int64_t floor = 0;                 // no jump ends below this offset
    WIRE_FIELDS(version, topics, jumped, floor)
};

// A topic as a group of logs knows it, and the argument of Call::Define. One without partitions
// deletes the topic.
struct Definition {
    std::string name{};
    uint64_t id = 0;
    int32_t partitions = 0;
    uint64_t group = 0;  // the number of this group
    Policy policy{};
    // A producer up to this ID may have written to an earlier topic of the name.
    int64_t earlier_producer = -1;
    bool must_exist = false;  // the call is refused unless the group has the topic already
    WIRE_FIELDS(name, id, partitions, group, policy, earlier_producer, must_exist)
};

// The first argument of Call::Append. The batches are the further ones.
struct Appended {
    struct Item {
        Partition partition{};
        bool has_keyless = false;
        WIRE_FIELDS(partition, has_keyless)
    };
    std::vector<Item> items{};
    bool is_all_or_nothing = false, may_overtake = false;
    WIRE_FIELDS(items, is_all_or_nothing, may_overtake)
};

// It describes a batch, so that only a fetch and compaction have to read one.
struct Entry {
    int64_t last = 0;  // from the key
    int64_t last_delta = 0, count = 0;
    uint64_t bytes = 0;
    int64_t appended_ms = 0;
    int64_t latest = 0;                    // no record has a later time
    std::optional<int64_t> transaction{};  // the first offset of its transaction
    bool is_marker = false;

    int64_t base() const { return last - last_delta; }
    WIRE_FIELDS(last_delta, count, bytes, appended_ms, latest, transaction, is_marker)
};
inline constexpr int64_t kBlockBatches = 512;

struct ProducerState {
    struct Batch {
        int32_t first = 0, last = 0;  // sequence numbers
        int64_t offset = 0;
        WIRE_FIELDS(first, last, offset)
    };
    int16_t epoch = 0;
    int64_t seen_ms = 0;
    std::vector<Batch> batches{};  // the last ones of the epoch, the oldest first
    bool may_be_ahead = false;     // its earlier state may have been forgotten
    uint64_t number = 0;           // of its last transaction
    bool is_open = false;
    std::optional<int64_t> transaction{};  // the first offset, if the open one has records
    std::string transactional_id{};        // while one is open

    WIRE_FIELDS(epoch, seen_ms, batches, may_be_ahead, number, is_open, transaction,
                transactional_id)
};

// The last record of a key that compaction has seen.
struct Latest {
    int64_t offset = 0;
    bool is_tombstone = false;
    WIRE_FIELDS(offset, is_tombstone)
};

// A record as far as compaction needs it.
struct Sighting {
    int64_t distance = 0;  // from the base offset of its batch
    std::string key{};     // in its short form
    bool has_key = false, has_value = false;
    WIRE_FIELDS(distance, key, has_key, has_value)
};
// The records of a large batch that one later step of compaction reads.
struct Sightings {
    int64_t base = 0;
    std::vector<Sighting> all{};
    WIRE_FIELDS(base, all)
};

struct Compaction {
    int64_t read_to = 0;                             // Part::Key knows the records before it
    int64_t keys = 0, replaced = 0, tombstones = 0;  // the sizes of their parts
    int64_t replaced_since_ms = 0;
    bool is_sweeping = false;  // the replaced records are being removed, from sweep_from on
    int64_t sweep_from = 0;
    // Since horizon_ms, no tombstone before the horizon has an earlier record of its key.
    int64_t horizon = 0, horizon_ms = 0;
    int64_t deleted = 0;  // so many keys may name records that retention has deleted
    std::optional<std::string> prune_from{};
    int64_t unread = 0;  // the size of its part

    WIRE_FIELDS(read_to, keys, replaced, tombstones, replaced_since_ms, is_sweeping, sweep_from,
                horizon, horizon_ms, deleted, prune_from, unread)
};

struct Head {
    int64_t start = 0, end = 0;
    int64_t stored_from = 0;  // no stored batch ends before it
    int64_t last_base = 0;    // of the last batch
    uint64_t bytes = 0;
    int64_t open = 0, first_open = 0;  // the transactions with records, and where the first begins
    int64_t block_batches = 0, block_latest = 0;  // of the block that is not complete
    int64_t armed_ms = 0;                         // when the leader calls, or 0
    bool is_held_up = false;                      // the last chores met an open transaction
    // Producers are forgotten by a pass, which goes on at `producers_from` when it is due.
    int64_t producers = 0, producers_due_ms = 0, producers_from = 0;
    std::optional<int64_t> highest_producer{}, forgotten_producer{};
    std::optional<Compaction> compaction{};
    int64_t jumped = 0;  // the part of StoreHead::jumped that is not still to be skipped
    std::vector<Gap> gaps{};

    int64_t stable() const { return open ? std::max(start, first_open) : end; }
    WIRE_FIELDS(start, end, stored_from, last_base, bytes, open, first_open, block_batches,
                block_latest, armed_ms, is_held_up, producers, producers_due_ms, producers_from,
                highest_producer, forgotten_producer, compaction, jumped, gaps)
};

}  // namespace asterias::topic
