// core/standby/group.h: the evaluation of an order by the leader of a group.
//
// A following group keeps its progress, its staged batches and the primary's intents in the space
// kv::Space::Tracked, which it needs for no move. So they are in its snapshots, and not in a
// stream.
// Threading: a pure function.
#pragma once

#include "core/standby/orders.h"

namespace asterias::standby {

// The size at which an order ends. A single write may be larger.
inline constexpr size_t kBatchBytes = 512 * 1024, kBatchWrites = 4096;

// The end of the reply to an order whose epoch is lower than one that the group has seen.
inline constexpr std::string_view kTakenOver = "another node has taken over";

// Requires: is_order(command), and `context` has a view. It passes on what the view throws.
kv::Evaluation evaluate(const catalogue::Boundary& now, const kv::Command& command,
                        const kv::Context& context);

}  // namespace asterias::standby
