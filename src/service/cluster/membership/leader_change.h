// service/cluster/membership/leader_change.h: changes the members or the leader of a group that
// this node leads. Threading: any shard; `shard` is that one, and outlives the task.
#pragma once

#include <optional>

#include "service/node/shard/node_shard.h"

namespace asterias::node {

// Completes when the change is done: committed, not joint, nothing of it pending.
// Errors: Conflict (another node leads: "node N leads group G"), Unavailable (nobody is known
// to lead; or the change was lost with its leader: certainly not done), InvalidArgument
// (refused: the core's reason, or without `force` that of unforced() in copies.h), Limit (one
// change at a time: later it may be taken), Timeout, Closed (it may go on).
// `planned_for`: as in ReplicaChange.
port::Task<Result<void>> change_members(NodeShard& shard, GroupId group, raft::Change change,
                                        bool force, std::optional<LogIndex> planned_for = {});
// Gives the lead of the group to `to` (0: the best one). Completes when another node leads.
// Errors: as change_members(); Timeout: it was given up, and this node leads on.
port::Task<Result<void>> transfer_lead(NodeShard& shard, GroupId group, NodeId to);

}  // namespace asterias::node
