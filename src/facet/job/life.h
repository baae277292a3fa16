// facet/job/life.h: the life cycle of jobs and their copies.
//
//   Waiting ─▶ Assigned ─▶ Claimed ─▶ Running ─▶ Listening ─▶ Ended, or Waiting if it restarts
//      ▲──────────┘ if its node does not claim it
//
// 1. A copy that was claimed never starts again, unless its job restarts.
// 2. A copy that has a node has exactly one capacity reservation (Hold), in that node's Host.
// 3. Every change of a job is followed by advance(), which updates its indexes.
#pragma once

#include "facet/job/limits.def"
#include "facet/job/store.h"

namespace asterias::job {

inline constexpr int64_t kClaimMs = 3000;
inline constexpr int64_t kSteadyMs = 10'000;  // an exit after this long does not count as quick

// Makes all transitions that are due or possible: cron ticks, placement and the end of the job.
void advance(Store& store, Program& program);
// These two call advance() on the jobs that are due, and on the jobs that wait for capacity.
void advance_due(Store& store);
enum class Change : uint8_t { Room, Nodes };
void advance_waiting(Store& store, Change change);
// Starts the cron entries with @reboot, because the node of this host has restarted.
void tick_at_start(Store& store, const Host& host);
// Deletes the oldest ended jobs beyond kEndedMax. This invalidates references to ended jobs.
void forget_oldest(Store& store);

// Requires: the copy has a node. A copy that the node has not claimed yet goes back to waiting.
void end_copy(Store& store, Program& program, Copy& copy, std::optional<uint64_t> exit_code,
              std::string reason);
void kill(Store& store, Program& program, Stop how);

}  // namespace asterias::job
