// facet/consumer/records.h: the records of the collection in the keyspace @consumers, and their
// keys (docs/internals/formats/consumers.md). The lease of a record has the record's key as its ID.
// Threading: values.
#pragma once

#include "base/big_endian.h"
#include "facet/consumer/calls.h"

namespace asterias::consumer {

// A key begins with its table's letter. Each comment gives the rest of the key, then the value.
enum class Table : char {
    // epochs/records.h has the values of these eight.
    Plan = 'A',             // by group
    Topics = 'B',           // by group
    Consumer = 'C',         // by group and member
    Deadline = 'D',         // by group and member: only a lease
    Settings = 'E',         // by group
    Subscription = 'F',     // by group and a decimal number
    SubscriptionUse = 'G',  // by group and the same number
    Holdings = 'H',         // by group and decimal topic ID

    Share = 'a',         // by group and member: the assignment
    Decided = 'd',       // by transactional ID: no value
    Group = 'g',         // by name
    Instance = 'i',      // by group and instance: the ID of the member
    Member = 'm',        // by group and member
    Newcomer = 'n',      // by group and member: no value
    Offset = 'o',        // by group, topic and partition
    Transaction = 't',   // by transactional ID
    DeletedTopic = 'x',  // by topic and decimal topic ID: the group at which deletion resumes
};

inline bool is_name(std::string_view name) {
    return !name.empty() && name.size() <= kNameBytesMax && !name.contains('\0');
}

// In a key, a name ends with a zero byte, and a partition index has four big-endian bytes.
inline void append_part(std::string& key, std::string_view name) { key.append(name) += '\0'; }
inline void append_part(std::string& key, const Partition& partition) {
    append_part(key, partition.topic);
    key += big_endian(partition.index, 4);
}
std::string key_of(Table table, const auto&... parts) {
    std::string key(1, static_cast<char>(table));
    (append_part(key, parts), ...);
    return key;
}
// Removes the first name from `rest`, the unread part of a key, and returns that name.
inline std::string take_name(std::string_view& rest) {
    std::string name(rest.substr(0, rest.find('\0')));
    rest.remove_prefix(std::min(rest.size(), name.size() + 1));
    return name;
}

struct Head {
    int64_t last_producer = 0;
    uint64_t groups = 0, transactional_ids = 0;
    int64_t retired_producer = 0;  // producer IDs up to this one were issued before a recovery

    bool operator==(const Head&) const = default;
    WIRE_FIELDS(last_producer, groups, transactional_ids, retired_producer)
};

struct Support {
    std::string protocol;
    uint64_t members = 0;

    WIRE_FIELDS(protocol, members)
};

struct GroupRecord {
    Phase phase = Phase::Empty;
    int32_t generation = 0;
    std::string protocol_type, protocol, leader;
    uint64_t members = 0, joined = 0;  // `joined` counts the members awaiting the next generation
    uint64_t member_bytes = 0, offsets = 0;
    uint64_t pending = 0;      // counts the group's offsets in open transactions
    int32_t rebalance_ms = 0;  // the members' longest rebalance timeout, as of the last generation
    std::vector<Support> supports;
    uint64_t epoch_members = 0;  // those of `members` that use the consumer protocol

    WIRE_FIELDS(phase, generation, protocol_type, protocol, leader, members, joined, member_bytes,
                offsets, pending, rebalance_ms, supports, epoch_members)
};

struct Member {
    std::string id, instance, client, host;
    int32_t session_ms = 0, rebalance_ms = 0;
    int32_t generation = 0;  // the last generation that the member has asked to join
    std::vector<Protocol> protocols;

    WIRE_FIELDS(id, instance, client, host, session_ms, rebalance_ms, generation, protocols)
};

struct Value {
    Bytes bytes;

    WIRE_FIELDS(bytes)
};

struct Position {
    uint64_t topic_id = 0;
    int64_t offset = -1;
    Bytes metadata{};
    int64_t committed_ms = 0;

    WIRE_FIELDS(topic_id, offset, metadata, committed_ms)
};

struct OffsetRecord {
    std::optional<Position> committed;
    uint64_t pending = 0;  // counts the open transactions with an offset for this partition

    WIRE_FIELDS(committed, pending)
};

struct PendingOffset {
    Bytes key;  // the key of the OffsetRecord
    Position position;

    WIRE_FIELDS(key, position)
};

// The state of the current transaction of a transactional ID.
enum class Stage : uint8_t { None, Open, Committed, Aborted };

struct TransactionRecord {
    Producer producer;
    Producer previous;  // if set, this producer may still ask for its next epoch
    int32_t timeout_ms = 0;
    uint64_t number = 0;
    Stage stage = Stage::None;
    std::optional<Producer> marking;     // set from the decision until all markers are written
    std::vector<Partition> partitions;   // ascending
    std::vector<PendingOffset> offsets;  // sorted by key
    std::vector<uint64_t> connections;   // the current connection is last

    WIRE_FIELDS(producer, previous, timeout_ms, number, stage, marking, partitions, offsets,
                connections)
};

}  // namespace asterias::consumer
