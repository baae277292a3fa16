// service/cluster/balancer/balancer.h: requests the moves that core/placement plans, several at a
// time, and removes a leaving node once it is empty. Only the balancer on the system group's leader
// is active. Two may overlap briefly, which is safe because a request names the membership it was
// planned for, and a leader refuses it if the members have changed. Threading: shard 0.
#pragma once

#include "service/cluster/balancer/surveyor.h"
#include "service/cluster/health/findings.h"
#include "service/cluster/regions/returns.h"
#include "service/node/shard/options.h"

namespace asterias::node {

// Sends a move to the leader that `seen` names. Errors: those of ReplicaChanger::apply().
port::Task<Result<void>> carry_out(ClusterAccess& access, const ClusterView& seen,
                                   placement::Move move);

class Balancer {
public:
    // The referenced objects must outlive this object.
    Balancer(ClusterAccess& access, Surveyor& surveyor, const BalanceOptions& options,
             Registry& registry, Log log);

    // Runs balancing rounds until the node closes.
    port::Task<> run();
    // Returns the moves and obstacles of the last round, or nothing if this balancer is inactive.
    const std::vector<Finding>& findings() const { return findings_; }

private:
    port::Task<bool> round();
    // `seen` must outlive the task.
    port::Task<Result<void>> begin(const ClusterView& seen, placement::Move move);
    void add_pace(ClusterView& seen);
    void note_findings(const ClusterView& seen);
    port::Task<> remove_empty(const ClusterView& seen);

    ClusterAccess& access_;
    Surveyor& surveyor_;
    const BalanceOptions& options_;
    Log log_;
    Counter& moves_;
    Instant all_up_since_, leads_held_until_;
    size_t nodes_ = 0;
    std::map<GroupId, Instant> refused_until_, resting_until_;
    Returns returns_;
    std::vector<Finding> findings_;
};

}  // namespace asterias::node
