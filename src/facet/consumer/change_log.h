// facet/consumer/change_log.h: an index of the groups and offsets by their last change, from which
// gateways serve the topic __consumer_offsets.
// 1. Each change gets the next number, and replaces the previous change of the same record. The log
//    holds only keys, so a reader gets the present value.
// 2. The log exists only while readers renew its lease. Without readers, a change costs nothing.
// 3. No number is used twice, even after a restore or a recovery.
// 4. Unless the log is empty, the change before `end` exists. So every reader reaches the end.
#pragma once

#include "facet/consumer/calls.h"
#include "facet/consumer/store.h"

namespace asterias::consumer {

// The calls that read the changes of groups and offsets as a compacted log. calls.h has the rules
// of all calls, and change_log.h those of this log.
// Threading: values.

// The log keeps a deletion for this long. It is dropped when it has had no reader for as long.
inline constexpr int64_t kLogKeptMs = 86'400'000;

// This notification is sent when the log grows. It is the one that the readers of a topic with the
// name __consumer_offsets wait for.
inline constexpr std::string_view kLogNotification = "t__consumer_offsets";

// Starts the log, and adds some of the existing groups and offsets to it.
struct StartLog {
    static constexpr Call kCall = Call::StartLog;
    using Result = Progress;

    WIRE_FIELDS()
};

// Returns the command with which a reader keeps the log alive.
kv::Command renewal_of_log();

struct MemberTimeouts {
    int32_t session_ms = 0, rebalance_ms = 0;

    WIRE_FIELDS(session_ms, rebalance_ms)
};

struct GroupSnapshot {
    GroupView view{};
    std::string leader{};
    std::vector<MemberTimeouts> timeouts{};  // one for each member

    WIRE_FIELDS(view, leader, timeouts)
};

// The last change of a group, or of one of its offsets. A deletion has only names.
struct Change {
    int64_t number = 0, at_ms = 0;
    bool is_deletion = false;
    GroupSnapshot group{};  // the change of an offset has only the name of the group
    std::optional<Offset> offset{};
    int32_t leader_epoch = -1;

    WIRE_FIELDS(number, at_ms, is_deletion, group, offset, leader_epoch)
};

struct Changes {
    bool is_complete = false;  // if false, nothing else is set, and the caller must send StartLog
    int64_t start = 0, end = 0;
    int64_t next = 0;  // the number of the next change, which exceeds `end` after a recovery
    std::vector<Change> changes{};

    WIRE_FIELDS(is_complete, start, end, next, changes)
};
// Returns changes in ascending order until they have `bytes_max`, so none for 0.
struct ReadLog {
    static constexpr Call kCall = Call::ReadLog;
    using Result = Changes;
    int64_t from = 0;
    uint64_t bytes_max = 0;
    int64_t since_ms = 0;  // changes before this time are skipped

    WIRE_FIELDS(from, bytes_max, since_ms)
};

// `key` is that of a group or of an offset.
void note_change(Store& store, std::string_view key, bool is_deletion);

Answer<Progress> start_log(Store& store, const StartLog& request);
Answer<Changes> read_log(Store& store, const ReadLog& request);
// Removes some of the deletions that are older than kLogKeptMs.
void clean_log(Store& store);
void drop_log(Store& store);

}  // namespace asterias::consumer
