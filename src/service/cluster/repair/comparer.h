// service/cluster/repair/comparer.h: compares the copies of a group, one slice after another. Each
// slice is compared at a log position of its own, and a difference counts only if it is seen twice.
// Any node can do that, and it changes nothing. Threading: shard 0.
#pragma once

#include "service/cluster/membership/replica_changer.h"
#include "service/cluster/repair/messages.h"
#include "service/cluster/repair/verdict.h"

namespace asterias::node {

inline ComparePace steady_pace(uint64_t rate) {
    return [rate] { return rate; };
}

struct ComparePlan {
    ComparePace pace = steady_pace(0);
    bool notes_damage = false;  // as in ScrubRequest
    bool needs_quorum = false;  // the comparison ends as soon as no repair could follow from it
    NodeId damaged{};           // a node whose directory is known to be damaged
    std::function<void(const Comparison&)> progress{};  // after each slice
};

class Comparer {
public:
    // The referenced objects outlive this one.
    Comparer(ClusterAccess& access, ReplicaChanger& replicas, Registry& registry);

    // Errors: NotFound (the keyspace was dropped), Unavailable (try again), Cancelled, Closed.
    port::Task<Result<Comparison>> compare(GroupId group, ComparePlan plan);
    // Waits until `bytes`, read since `began`, keep to the pace. False: the pace has ended.
    port::Task<bool> keep_pace(ComparePace pace, Instant began, uint64_t bytes);
    // Has the node write the slices in which its copy differed into files.
    port::Task<Result<void>> keep_differing(GroupId group, ComparedCopy copy);

private:
    using Replies = std::map<NodeId, Result<ScrubReply>>;
    // In these, `comparison` outlives the task.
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
