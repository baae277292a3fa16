// facet/etcd/head.h: the counters of etcd's store, and what becomes of them when the store has gone
// back in time, by a restore or a recovery.
// 1. The revision then jumps over those that clients can have seen, and all earlier ones count as
//    compacted. So every watch is cancelled, and its client reads all keys again.
// 2. A restore jumps as it loads the head. A recovery writes nothing, so each reader derives the
//    jump from the jump of the log's index, until the next write stores it.
// Threading: values and pure functions.
#pragma once

#include "core/store/items.h"
#include "facet/etcd/steps.h"

namespace asterias::etcd {

inline constexpr int64_t kRevisionJump = 1'000'000'000;
// A restore adds so many for each second of the backup's age. So a second restore of one backup
// also jumps over what was written after the first. The revision also reaches at least one for each
// millisecond of the clock, which passes an earlier restore of another backup.
inline constexpr int64_t kRevisionsPerSecond = 10'000;

struct Head {
    int64_t revision = 1;
    int64_t compacted = -1;  // clients can read no revision before it
    // The records follow a compaction later, in steps (Store::sweep()).
    int64_t target = -1;   // of the sweep that waits or runs
    int64_t horizon = -1;  // of the last sweep that has begun
    int64_t cleared = -1;  // of the last sweep that has ended
    Position swept = 0;    // where the next step begins
    int64_t bytes = 0;     // of all kept versions
    int64_t present_bytes = 0, keys = 0, leases = 0;
    int64_t jumped_to = 0;  // not even a watch that is up to date goes on from before it
};

void write_head(wire::Writer& out, const Head& head);
// nullopt if the bytes are no head.
std::optional<Head> read_head(wire::Reader in);

// `stored` is the version of the head's record, or 0, and `now` the revision of the command.
void follow_recoveries(Head& head, kv::Revision stored, kv::Revision now);
// Returns an item of a backup of the store as a restore loads it: the revision has jumped, and the
// time of each lease is up. An item that cannot be decoded stays as it is.
kv::Item restored(kv::Item item, int64_t age_ms, int64_t now_ms);

}  // namespace asterias::etcd
