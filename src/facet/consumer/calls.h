// facet/consumer/calls.h: the calls of the keyspace @consumers, with their results.
// 1. command_of() makes the command of a request, and result_of() reads its reply.
// 2. A refusal is an error reply that has changed nothing, so it takes a transaction over groups
//    back.
// 3. A write has a short result. Long results come from reads.
// Threading: values.
#pragma once

#include <expected>

#include "core/store/lease.h"
#include "facet/consumer/limits.def"
#include "wire/members.h"

namespace asterias::consumer {

inline constexpr int32_t kSessionMsMin = 1000;                  // group-session-ms-min
inline constexpr int64_t kTransactionalIdKeptMs = 604'800'000;  // transactional-id-kept-ms
inline constexpr size_t kPageItems = 1024;

enum class Call : int16_t {
#define ROWS_OF "facet/consumer/commands.def"
#define CALL_ID(number, id) id = (number),
#include "facet/all/commands.def"
};

enum class Refusal : uint8_t {
    Other,  // an error of the cluster, such as TRYAGAIN or UNKNOWN
    InvalidGroup,
    InvalidRequest,
    InvalidSession,
    InconsistentProtocol,
    UnknownMember,
    FencedInstance,
    IllegalGeneration,
    Rebalancing,
    GroupFull,
    TooManyGroups,
    NoGroup,
    HasMembers,
    CommitTooLarge,
    MetadataTooLarge,
    OffsetChanged,
    InvalidTimeout,
    TooManyIds,
    UnknownProducer,
    FencedProducer,
    Superseded,
    Unfinished,
    InvalidState,
    TransactionTooLarge,
};
// The error begins with a word in capitals, as Redis' errors do.
kv::Reply reply_of(Refusal refusal);
Refusal refusal_in(const kv::Reply& reply);

struct Done {
    bool is_changed = false;

    WIRE_FIELDS(is_changed)
};

// Reads nothing. It shows that the keyspace exists and has a leader.
struct Locate {
    static constexpr Call kCall = Call::Locate;
    using Result = Done;

    WIRE_FIELDS()
};

// ---- Groups ----

enum class Phase : uint8_t { Empty, Joining, Assigning, Stable };
inline constexpr std::string_view kPhaseNames[] = {"Empty", "PreparingRebalance",
                                                   "CompletingRebalance", "Stable"};

// The sender of a request. A client outside the group has no ID, and the generation -1.
struct Sender {
    std::string group;
    std::string member{};
    std::string instance{};  // of a static member
    int32_t generation = -1;

    WIRE_FIELDS(group, member, instance, generation)
};

// A call whose only argument is its sender.
template <Call call, typename Answer>
struct FromSender {
    static constexpr Call kCall = call;
    using Result = Answer;
    Sender sender;

    WIRE_FIELDS(sender)
};

struct Protocol {
    std::string name;
    Bytes metadata{};

    bool operator==(const Protocol&) const = default;
    WIRE_FIELDS(name, metadata)
};

struct MemberView {
    std::string id, instance, client, host;
    Bytes metadata, assignment;

    WIRE_FIELDS(id, instance, client, host, metadata, assignment)
};

struct Admission {
    std::string member;
    bool must_repeat = false;  // it is no member until it joins again with this ID
    // A static leader that returns to a stable group must not assign, so it is told of this leader.
    std::string shown_leader{};

    WIRE_FIELDS(member, must_repeat, shown_leader)
};
struct Join {
    static constexpr Call kCall = Call::Join;
    using Result = Admission;
    Sender sender;
    std::string client{}, host{};
    int32_t session_ms = 0, rebalance_ms = 0;
    std::string protocol_type{};
    std::vector<Protocol> protocols{};  // the preferred one first
    bool can_repeat = false;            // the client understands Admission::must_repeat

    WIRE_FIELDS(sender, client, host, session_ms, rebalance_ms, protocol_type, protocols,
                can_repeat)
};

struct Generation {
    bool must_wait = false;  // for the bell of the group
    int32_t number = 0;
    std::string protocol{}, leader{};
    std::vector<MemberView> members{};  // only for the leader

    WIRE_FIELDS(must_wait, number, protocol, leader, members)
};
// Refused with Rebalancing if another round has begun, which the member has to join too.
using AwaitJoin = FromSender<Call::AwaitJoin, Generation>;

struct Share {
    std::string member;
    Bytes assignment;

    WIRE_FIELDS(member, assignment)
};
// Changes nothing unless the sender is the leader, and the group waits for its shares.
struct Assign {
    static constexpr Call kCall = Call::Assign;
    using Result = Done;
    Sender sender;
    std::vector<Share> shares{};

    WIRE_FIELDS(sender, shares)
};

struct Assignment {
    bool must_wait = false;  // for the bell of the group
    bool is_leader = false;
    int32_t session_ms = 0;
    Bytes bytes{};

    WIRE_FIELDS(must_wait, is_leader, session_ms, bytes)
};
using AwaitAssignment = FromSender<Call::AwaitAssignment, Assignment>;

// A read. The session lasts by renewal_of().
using Heartbeat = FromSender<Call::Heartbeat, Done>;

// The instance alone names a static member too.
using Leave = FromSender<Call::Leave, Done>;

struct GroupView {
    std::string name;
    Phase phase = Phase::Empty;
    int32_t generation = 0;
    std::string protocol_type{}, protocol{};
    uint64_t member_count = 0;
    std::vector<MemberView> members{};  // only from Describe

    WIRE_FIELDS(name, phase, generation, protocol_type, protocol, member_count, members)
};
// Refused with NoGroup if the group has neither members nor offsets.
struct Describe {
    static constexpr Call kCall = Call::Describe;
    using Result = GroupView;
    std::string group;

    WIRE_FIELDS(group)
};

struct Groups {
    std::vector<GroupView> groups;  // by name, at most kPageItems
    bool has_more = false;
    std::string last{};  // List::after for the rest

    WIRE_FIELDS(groups, has_more, last)
};
struct List {
    static constexpr Call kCall = Call::List;
    using Result = Groups;
    std::string after{};
    std::string topic{};  // if set, only groups with offsets of it, so a page may be empty
    std::string name{};   // if set, only this group

    WIRE_FIELDS(after, topic, name)
};

// Deletes a group with its offsets. Refused with NoGroup or HasMembers.
struct Delete {
    static constexpr Call kCall = Call::Delete;
    using Result = Done;
    std::string group;

    WIRE_FIELDS(group)
};

// ---- Offsets ----

struct Partition {
    std::string topic;
    int32_t index = 0;
    // An offset belongs to the topic with this ID, and not to a later one of the same name. The
    // store does not know topics, so the reader of an offset compares the ID.
    uint64_t topic_id = 0;

    auto operator<=>(const Partition&) const = default;
    WIRE_FIELDS(topic, index, topic_id)
};

struct Offset {
    Partition partition;
    int64_t offset = -1;  // of the next record to read, or -1 if none is committed
    Bytes metadata{};
    // These two are only read.
    int64_t committed_ms = 0;
    bool is_pending = false;  // an open transaction has another offset for it
    // If a Commit has this, it is refused with OffsetChanged unless this is the present offset.
    std::optional<int64_t> expected{};

    WIRE_FIELDS(partition, offset, metadata, committed_ms, is_pending, expected)
};

// Stores all offsets or none, and creates the group. A sender outside the group is refused with
// HasMembers while the group has members. The offset -1 deletes the stored one.
struct Commit {
    static constexpr Call kCall = Call::Commit;
    using Result = Done;
    Sender sender;
    std::vector<Offset> offsets{};

    WIRE_FIELDS(sender, offsets)
};

struct Offsets {
    std::vector<Offset> offsets;
    Bytes next{};  // ReadOffsets::from for the rest, or empty

    WIRE_FIELDS(offsets, next)
};
// Returns one offset for each of `partitions` (at most kPageItems), in their order. Without them,
// it returns a page of the stored offsets of `topic`, or of all topics.
struct ReadOffsets {
    static constexpr Call kCall = Call::ReadOffsets;
    using Result = Offsets;
    std::string group;
    std::vector<Partition> partitions{};
    std::string topic{};
    Bytes from{};

    WIRE_FIELDS(group, partitions, topic, from)
};

// ---- Producers and transactions ----

struct Producer {
    int64_t id = -1;
    int16_t epoch = -1;

    bool operator==(const Producer&) const = default;
    WIRE_FIELDS(id, epoch)
};

// The sender of a call on a transaction. Once the producer has used another connection, its
// earlier connections are refused with Superseded. The connection 0 is not checked.
struct Writer {
    std::string transactional_id{};
    Producer producer{};
    uint64_t connection = 0;

    WIRE_FIELDS(transactional_id, producer, connection)
};

struct Grant {
    Producer producer;
    bool must_finish = false;  // the last transaction has to be finished, and the call repeated

    WIRE_FIELDS(producer, must_finish)
};
// Without a transactional ID it returns a new producer. With one, it begins the next epoch.
struct InitProducer {
    static constexpr Call kCall = Call::InitProducer;
    using Result = Grant;
    Writer writer{};
    int32_t timeout_ms = 0;

    WIRE_FIELDS(writer, timeout_ms)
};

struct Numbered {
    uint64_t number = 0;  // of the transaction; it rises for each transactional ID

    WIRE_FIELDS(number)
};
// Opens a transaction if none is open, and adds the partitions to it.
struct Extend {
    static constexpr Call kCall = Call::Extend;
    using Result = Numbered;
    Writer writer;
    std::vector<Partition> partitions{};

    WIRE_FIELDS(writer, partitions)
};

// The offsets are committed when the open transaction commits.
struct CommitLater {
    static constexpr Call kCall = Call::CommitLater;
    using Result = Done;
    Writer writer;
    Commit commit;

    WIRE_FIELDS(writer, commit)
};

// The result is_changed while markers have to be written.
struct Decide {
    static constexpr Call kCall = Call::Decide;
    using Result = Done;
    Writer writer;
    bool commits = false;

    WIRE_FIELDS(writer, commits)
};

struct Decision {
    std::string transactional_id;
    Producer producer{};  // for the markers
    uint64_t number = 0;
    bool commits = false;
    std::vector<Partition> partitions{};

    WIRE_FIELDS(transactional_id, producer, number, commits, partitions)
};
struct Decisions {
    std::vector<Decision> decisions;
    // The transaction of the one ID that is open or decided, if there is one.
    int64_t unfinished_producer = -1;
    uint64_t unfinished_number = 0;

    WIRE_FIELDS(decisions, unfinished_producer, unfinished_number)
};
// The transactions that are decided and not complete: that of one ID, or some of those behind it.
struct ReadDecided {
    static constexpr Call kCall = Call::ReadDecided;
    using Result = Decisions;
    std::string transactional_id{};
    bool is_behind = false;

    WIRE_FIELDS(transactional_id, is_behind)
};

// Requires: all partitions of the transaction have their marker.
struct Complete {
    static constexpr Call kCall = Call::Complete;
    using Result = Done;
    std::string transactional_id;
    int64_t producer_id = 0;
    uint64_t number = 0;

    WIRE_FIELDS(transactional_id, producer_id, number)
};

// ---- Commands and bells ----

template <typename Request>
auto command_of(const Request& request) {
    return kv::typed_call(kv::Facet::Consumers, Request::kCall, request);
}

template <typename Request>
std::expected<typename Request::Result, Refusal> result_of(const kv::Reply& reply) {
    if (auto result = kv::answer_in<typename Request::Result>(reply)) return std::move(*result);
    return std::unexpected(refusal_in(reply));
}

// Begins to delete the offsets that all groups have of a deleted topic. A timer does the rest.
kv::Command deletion_of_offsets(std::string_view topic, uint64_t topic_id);

// Starts the session of a member anew. The reply is nil if the session has ended.
kv::Command renewal_of(const Sender& sender);

// It rings when the phase of the group changes, and when a member that may be waiting is removed.
std::string bell_of(std::string_view group);
// It rings again and again while a decided transaction is not complete.
inline constexpr std::string_view kDecidedBell = "d";

}  // namespace asterias::consumer
