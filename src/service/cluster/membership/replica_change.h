// service/cluster/membership/replica_change.h: an operator's request to show or change the replicas
// or the leader of a group, and how the leader carries it out.
#pragma once

#include <optional>
#include <string>

#include "base/bytes.h"
#include "base/ids.h"
#include "base/result.h"
#include "core/raft/core.h"
#include "service/cluster/membership/copies.h"
#include "service/node/identity/identity.h"
#include "service/node/shard/node_shard.h"
#include "service/replica/driver/replica.h"
#include "wire/admin/keyspaces.h"

namespace asterias::node {

// What an operator asks of a group: who holds it, and that this be changed. Any node takes an
// order; it is carried to the node that leads the group.
struct ReplicaChange {
    enum class What : uint8_t { List = 1, Add = 2, Remove = 3, Replace = 4, Transfer = 5 };
    What what = What::List;
    std::string keyspace;
    NodeId node;  // added, removed, put in the place of another, to lead; Transfer: 0 for the best
    NodeId from;  // Replace: who goes
    bool witness = false;  // Add
    bool force = false;    // although it is risky (copies.h)
    // Only from the balancer: the index of the membership that it saw. With another membership, the
    // change is refused.
    std::optional<LogIndex> planned_for{};
    bool operator==(const ReplicaChange&) const = default;
};

// The payload of the Call `replica` (docs/internals/formats/identity.md). Error: Corrupt.
Bytes encode(const ReplicaChange& order);
Result<ReplicaChange> decode_replica_change(const Bytes& payload);

// Errors: InvalidArgument, with what is missing or not known.
Result<void> check(const ReplicaChange& order, const catalogue::Catalogue& catalogue);
// For the log: "add node 3 as a witness, forced".
std::string describe(const ReplicaChange& order);
// Not of List and Transfer.
raft::Change change_of(const ReplicaChange& order);

// Who holds a group, as its leader says: docs/internals/formats/identity.md.
admin::GroupMembers group_members(const replica::Status& group, const std::string& keyspace,
                                  NodeId leader, const Copies& copies);

// Changes the members or the leader of a group that this node leads. Threading: any shard; `shard`
// is that one, and outlives the task.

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
