// facet/topic/calls.h: all that gateways ask of topics, as data
// (docs/internals/adr/0048-topics.md).
// 1. The keyspace @topics has the list of topics. Each partition lies in one of eight groups of
//    logs, which group_of() names.
// 2. A call to a group of logs serves any number of its partitions. Its answer has one item for
//    each, in the same order, and a refusal of one does not stop the others.
// 3. command_of() makes the command, and kv::answer_in() reads its reply.
// 4. The bell of a topic rings in a group when the end or the stable offset of a partition there
//    has moved, and when the topic is deleted.
// Threading: pure functions.
#pragma once

#include "core/store/calls.h"
#include "facet/topic/limits.def"
#include "facet/topic/settings.h"
#include "proto/records/batch.h"

namespace asterias::topic {

inline constexpr size_t kListedMax = 1000;  // topics in one Listing

enum class Call : int16_t {
#define ROWS_OF "facet/topic/commands.def"
#define CALL_ID(number, id) id = (number),
#include "facet/all/commands.def"
};

struct Partition {
    std::string topic{};
    int32_t index = 0;
    auto operator<=>(const Partition&) const = default;
    WIRE_FIELDS(topic, index)
};

inline constexpr size_t kLogGroups = 8;
// Requires: number < kLogGroups.
constexpr kv::Facet log_group(size_t number) {
    return static_cast<kv::Facet>(static_cast<size_t>(kv::Facet::Log1) + number);
}
constexpr size_t number_of(kv::Facet group) {
    return static_cast<size_t>(group) - static_cast<size_t>(kv::Facet::Log1);
}
kv::Facet group_of(std::string_view topic, int32_t index);
inline kv::Facet group_of(const Partition& partition) {
    return group_of(partition.topic, partition.index);
}
// A key of kv::kBellDatabase, in each group of logs.
inline std::string bell_of(std::string_view topic) { return std::string("t").append(topic); }
// It rings in kv::Facet::Topics whenever the list changes.
inline constexpr std::string_view kListBell = "list";

// The numbers are Kafka's error codes. A refused partition is unchanged.
enum class Refusal : int16_t {
    None = 0,
    OffsetOutOfRange = 1,
    UnknownPartition = 3,
    TooMuchWork = 7,  // one Look has searched too much for this item; a further call goes on
    TooLarge = 10,
    Policy = 44,  // records of a topic that is only compacted cannot be deleted
    OutOfOrderSequence = 45,
    EarlierSequence = 46,  // only from leaders of earlier versions, for OutOfOrderSequence
    StaleEpoch = 47,
    NoTransaction = 48,  // no transaction is open for this batch, or one is open for a plain batch
    Busy = 51,           // an earlier transaction of the producer has no marker yet
    Keyless = 87,        // the topic is compacted, and a record has no key
};
// A sentence for users, without a prefix.
std::string_view describe(Refusal refusal);

template <typename Request>
auto command_of(kv::Facet group, const Request& request) {
    return kv::typed_call(group, Request::kCall, request);
}

// The list of topics.

struct Topic {
    std::string name{};
    uint64_t id = 0;  // random and not 0; a later topic of the same name has another
    int32_t partitions = 1;
    Settings settings{};
    int64_t created_ms = 0;
    std::string source{};  // the keyspace whose changes it keeps, or empty
    std::string owner{};   // the user whose rights read that keyspace
    bool operator==(const Topic&) const = default;
    WIRE_FIELDS(name, id, partitions, settings, created_ms, source, owner)
};

// Creates (no `before`), deletes (no `after`), grows or configures a topic. Name and ID stay, and
// partitions are never taken away.
struct Change {
    std::optional<Topic> before{}, after{};
    std::string unlisted{};  // only in the call of deletion_of_unlisted()
    WIRE_FIELDS(before, after, unlisted)
};
// The list does not have `before`: the caller reads the list again, and decides anew.
inline constexpr std::string_view kChangedMeanwhile =
    "CONFLICT the topic was created, changed or deleted meanwhile; try again";
// One transaction over the list and the groups of the partitions. Requires: a side is given.
kv::Command command_of(const Change& change);
// Deletes what these groups of logs have of a topic that a dropped list has left behind. It is
// refused like a Change if the list has the name.
kv::Command deletion_of_unlisted(const std::string& name, const std::vector<kv::Facet>& groups);
// The error for a partition whose group of logs does not know its topic.
std::string lost_partition(const Partition& partition);
// The error that has refused a Change, or nothing if the change is made.
std::optional<std::string> error_in(const kv::Reply& reply);

// The answer is a Listing. A group of logs lists the topics that have partitions in it, with only
// their names and IDs.
struct List {
    static constexpr Call kCall = Call::List;
    std::string from{};           // the first name, which need not exist
    uint64_t count = kListedMax;  // 0 asks only for the version
    WIRE_FIELDS(from, count)
};
struct Listing {
    uint64_t version = 0;  // differs after each change, also after a drop or a restore
    std::vector<Topic> topics{};
    bool has_more = false;
    WIRE_FIELDS(version, topics, has_more)
};
kv::Command command_of(const List& list);

// The partitions of one group.

// Offsets that no record has, because a restore or a recovery made the partition skip them.
struct Gap {
    int64_t from = 0, to = 0;
    WIRE_FIELDS(from, to)
};

// Where a partition stands behind the call.
struct Position {
    Refusal refusal = Refusal::None;
    int64_t start = -1;   // the first offset that can be fetched
    int64_t stable = -1;  // all transactions before it have ended
    int64_t end = -1;     // the offset behind the last record
    // Append: the base offset, and the time of the append if the topic stamps it. Look: the record
    // that was found. Else, and with a refusal, both are -1.
    int64_t offset = -1, timestamp = -1;
    uint64_t bytes = 0;  // of the stored batches
    // Only from Look, in rising order. The last gap begins at `end` until a record follows it.
    std::vector<Gap> gaps{};

    // The offsets from `from` to before `to` that lie in no gap.
    int64_t count(int64_t from, int64_t to) const;
    // The offset from which there are `wanted` such offsets before `to`, but at least `start`.
    int64_t back_from(int64_t to, int64_t wanted) const;
    // No reader is at a later offset.
    int64_t next() const { return gaps.empty() ? end : std::max(end, gaps.back().to); }

    WIRE_FIELDS(refusal, start, stable, end, offset, timestamp, bytes)
};
// The answer to Append, Look, Open, End and Trim.
struct Positions {
    std::vector<Position> partitions{};
    // On the wire the gaps follow all positions, where earlier versions do not read them.
    std::vector<std::vector<Gap>> gaps{};
    WIRE_FIELDS(partitions, gaps)
    // Moves the gaps into their positions.
    void after_decoding();
};

// A batch that repeats one of its producer's last five gets the offset of the first time.
struct Append {
    struct Item {
        Partition partition{};
        records::Valid batch{};
    };
    std::vector<Item> items{};
    // A refusal is then an error reply, which takes back the command and its transaction.
    bool is_all_or_nothing = false;
    // An earlier batch of a producer may have been refused on its way. A partition that has
    // forgotten the producer then takes only the sequence number 0 from it, and otherwise any.
    bool may_overtake = false;
};
kv::Command command_of(kv::Facet group, const Append& append);

// The answer is Fetched. The first partition that has a batch gets one, whatever the limits are.
struct Fetch {
    static constexpr Call kCall = Call::Fetch;
    struct Item {
        Partition partition{};
        int64_t offset = 0;
        uint64_t bytes_max = kFetchBytesMax;
        WIRE_FIELDS(partition, offset, bytes_max)
    };
    std::vector<Item> items{};
    uint64_t bytes_max = kFetchBytesMax;  // of all together; more is taken as kFetchBytesMax
    bool reads_committed = false;         // it stops at the stable offset, and lists the aborted
    WIRE_FIELDS(items, bytes_max, reads_committed)
};
struct Aborted {
    int64_t producer = 0, first_offset = 0;
    bool operator==(const Aborted&) const = default;
    WIRE_FIELDS(producer, first_offset)
};
struct Fetched {
    struct Item {
        Position position{};  // it also has the offsets if the refusal is OffsetOutOfRange
        std::vector<Aborted> aborted{};
        Bytes batches{};  // whole ones with their offsets; the first may begin before the offset
        WIRE_FIELDS(position, aborted, batches)
    };
    std::vector<Item> partitions{};
    WIRE_FIELDS(partitions)
};

// The records of a fetch from `offset` on, without markers and aborted records.
struct Consumed {
    std::vector<records::Record> records{};
    int64_t next = 0;  // where the next fetch begins; it may advance without any record
};
// It stops at `count_max` records, or behind the batch at which they reach kFetchBytesMax.
// Errors: Corrupt.
Result<Consumed> consume(const Fetched::Item& fetched, int64_t offset, size_t count_max);

// A partition with an offset or a time.
struct At {
    Partition partition{};
    int64_t at = -1;
    WIRE_FIELDS(partition, at)
};

// Reads the positions. If `at` is not negative, it also finds the first record whose time is at
// least that. If there is none, the offset is -1.
struct Look {
    static constexpr Call kCall = Call::Look;
    std::vector<At> items{};
    bool reads_committed = false;  // it finds no record behind the stable offset
    WIRE_FIELDS(items, reads_committed)
};

// Deletes the records before the offset `at`, or all records if it is -1.
struct Trim {
    static constexpr Call kCall = Call::Trim;
    std::vector<At> items{};
    WIRE_FIELDS(items)
};

// Lets the partitions accept the transactional batches of a producer. It may be repeated.
// `number` is at least 1, and rises with each transaction of the producer ID, over all epochs.
// Refusals: UnknownPartition, StaleEpoch, Busy, and NoTransaction if that number has ended.
struct Open {
    static constexpr Call kCall = Call::Open;
    std::vector<Partition> partitions{};
    records::Producer producer{};
    uint64_t number = 0;
    std::string transactional_id{};
    WIRE_FIELDS(partitions, producer, number, transactional_id)
};

// While an open transaction with records is silent, its partition rings a bell again and again, so
// that somebody asks whether the coordinator still knows it. The bell is this prefix and an Open.
inline constexpr std::string_view kSilenceBell = "s";
inline constexpr int64_t kSilenceMs = 5000;

// Writes the marker of the transaction where it has records, and keeps a late Open out. It may be
// repeated, and it may come before its Open. A higher epoch than that of the Open fences the older
// one. The only refusal is UnknownPartition, which means that nothing is left to end.
struct End {
    static constexpr Call kCall = Call::End;
    std::vector<Partition> partitions{};
    records::Producer producer{};
    uint64_t number = 0;
    bool commits = false;
    WIRE_FIELDS(partitions, producer, number, commits)
};

}  // namespace asterias::topic
