// facet/job/life.h: the life of programs and their copies.
//
//   Waiting ─▶ Assigned ─▶ Claimed ─▶ Running ─▶ Listening ─▶ Ended, or Waiting if it restarts
//      ▲──────────┘ if its node does not claim it
//
// 1. A copy that was claimed never starts again, unless its program restarts.
// 2. A placed copy has exactly one Hold, in the host of its session.
// 3. Every change of a program is followed by advance(), which keeps its indexes true.
#pragma once

#include "facet/job/limits.def"
#include "facet/job/store.h"

namespace asterias::job {

inline constexpr int64_t kClaimMs = 3000;
inline constexpr int64_t kSteadyMs = 10'000;  // after so long, an end does not count as quick

// Does all that is due or possible now: ticks, placement, and the end of the program.
void advance(Store& store, Program& program);
// For the programs whose time has come, and for those that wait for room.
void advance_due(Store& store);
enum class Change : uint8_t { Room, Nodes };
void advance_waiting(Store& store, Change change);
// The node of this host has started again, which is a tick of the entries with @reboot.
void tick_at_start(Store& store, const Host& host);
// Forgets the oldest programs beyond kEndedMax. No reference to an ended program may be kept.
void forget_oldest(Store& store);

// Requires: the copy is placed. One that was only assigned waits again.
void end_copy(Store& store, Program& program, Copy& copy, std::optional<uint64_t> exit_code,
              std::string reason);
void kill(Store& store, Program& program, Stop how);

}  // namespace asterias::job
