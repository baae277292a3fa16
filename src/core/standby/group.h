// core/standby/group.h: the evaluation of an order by the leader of a group.
//
// A following group keeps its progress, its staged batches and the primary's intents in the space
// kv::Space::Tracked, which it needs for no move. So they are in its snapshots, and not in a
// stream.
// Threading: a pure function.
#pragma once

#include "core/catalogue/boundary.h"
#include "core/standby/orders.h"

namespace asterias::standby {

// The size at which an order ends. A single write may be larger.
inline constexpr size_t kBatchBytes = 512 * 1024, kBatchWrites = 4096;

// The end of the reply to an order whose epoch is lower than one that the group has seen.
inline constexpr std::string_view kTakenOver = "another node has taken over";

// Requires: is_order(command), and `context` has a view. It passes on what the view throws.
kv::Evaluation evaluate(const catalogue::Boundary& now, const kv::Command& command,
                        const kv::Context& context);

// What a group does with other commands than orders.h while it takes no writes. Reads over several
// groups still store their locks. Threading: pure functions.

inline constexpr std::string_view kReadOnly =
    "READONLY nothing was done: this site takes no writes, because it is a standby or is handing "
    "over to one. Write to the primary, which asterias site shows";
inline constexpr std::string_view kStillCopying =
    "TRYAGAIN nothing was done: this standby is still copying the data of its primary. Run "
    "asterias site to see the progress";

// Returns the error reply for the command, or an empty text if the group admits it.
// Requires: !role.takes_writes().
std::string_view refusal_of(const catalogue::Role& role, const kv::Command& command);
// Whether the admitted command has to wait until the group has a whole moment again.
bool waits_for_moment(const catalogue::Role& role, const kv::Command& command);
// Takes the writes out of the evaluation of an admitted command, apart from those of its locks. A
// read hides expired keys, but only the primary deletes them.
void keep_from_writing(const kv::Command& command, kv::Evaluation& evaluation);

}  // namespace asterias::standby
