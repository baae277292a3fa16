// service/cluster/repair/comparer.h: compares the replicas of a group, one slice after another.
// Each slice is compared at its own log position, and a difference counts only if it is seen twice.
// Any node can run a comparison, which changes no data. Threading: shard 0.
#pragma once

#include "service/cluster/membership/replica_changer.h"
#include "service/cluster/repair/verdict.h"

namespace asterias::node {

inline ComparePace steady_pace(uint64_t rate) {
    return [rate] { return rate; };
}

struct ComparePlan {
    ComparePace pace = steady_pace(0);
    bool notes_damage = false;  // marks a replica that cannot be read as damaged
    bool is_ordered = false;    // by asterias verify
    bool needs_quorum = false;  // stop as soon as too few replicas are left for a repair
    NodeId damaged{};           // a node whose directory is known to be damaged
    std::function<void(const Comparison&)> progress{};  // called after each slice
};

class Comparer {
public:
    // The referenced objects must outlive this object.
    Comparer(ClusterAccess& access, ReplicaChanger& replicas, Registry& registry);

    // Errors: NotFound (the keyspace was dropped), Unavailable (try again), Cancelled, Closed.
    port::Task<Result<Comparison>> compare(GroupId group, ComparePlan plan);
    // Sleeps to keep the `bytes` read since `began` within the pace. Returns false if cancelled.
    port::Task<bool> keep_pace(ComparePace pace, Instant began, uint64_t bytes);
    // Asks the replica's node to save the slices that differed to files.
    port::Task<Result<void>> keep_differing(GroupId group, ComparedCopy copy);

private:
    using Replies = std::map<NodeId, Result<ScrubReply>>;
    // In these methods, `comparison` must outlive the task.
    port::Task<Result<Digests>> agreed_digests(Comparison& comparison, ScrubRequest request);
    port::Task<Result<Digests>> take_digests(Comparison& comparison, ScrubRequest request,
                                             std::map<NodeId, int>& failures);
    port::Task<Result<void>> follow_leader(Comparison& comparison);
    port::Task<Replies> ask(Comparison& comparison, std::vector<NodeId> nodes,
                            ScrubRequest request);
    port::Task<Result<ScrubReply>> ask_one(NodeId node, ScrubRequest request);
    port::Task<Result<admin::GroupMembers>> members_of(GroupId group);

    ClusterAccess& access_;
    ReplicaChanger& replicas_;
    Counter &comparisons_, &differences_;
};

}  // namespace asterias::node
