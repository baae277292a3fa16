// core/store/leaving.h: how a leader ends a script that needs more than its own group has. The
// gateway then runs the script over several groups (docs/internals/adr/0081-scripts-over-groups.md).
#pragma once

#include "core/store/evaluation.h"

namespace asterias::kv {

// Sent from a group to its gateways, and never to a client. Nothing was done. A script cannot
// return an error with this code.
inline constexpr std::string_view kLeavesGroup = "MOVED to a coordinator";
inline constexpr std::string_view kMayNotLeaveYet =
    "CROSSKEYSPACE nothing was done: the script uses another keyspace or partition, a queue or a "
    "topic. Run asterias upgrade finalize to lift this limit";

[[noreturn]] inline void leave_group(const Context& context) {
    throw Aborted{Reply::error(context.level >= Level::Packs ? kLeavesGroup : kMayNotLeaveYet)};
}

inline bool leaves_group(const Reply& reply) {
    return reply.kind == Reply::Kind::Error && reply.text.view() == kLeavesGroup;
}

}  // namespace asterias::kv
