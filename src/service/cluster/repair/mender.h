// service/cluster/repair/mender.h: carries out the repairs in the ledger. A faulty copy leaves its
// group, and its node gets a new one under a new number. Every node has a mender, and that of the
// leader of the system group works. Two may work for a moment: as with the balancer, an order names
// the membership that it was planned for. Threading: shard 0.
#pragma once

#include "service/cluster/repair/verifier.h"
#include "service/node/shard/options.h"

namespace asterias::node {

class Mender {
public:
    // The referenced objects outlive this one.
    Mender(ClusterAccess& access, Surveyor& surveyor, ReplicaChanger& replicas,
           const RepairOptions& options, Registry& registry, Log log);

    // Until the node closes.
    port::Task<> run();

private:
    // In these, `seen` outlives the task.
    port::Task<RepairStep::Kind> mend_copy(const ClusterView& seen, Repair repair);
    port::Task<RepairStep::Kind> refill_directory(const ClusterView& seen, Repair repair);
    port::Task<> give(const ClusterView& seen, GroupId group, ReplicaChange order);
    port::Task<bool> round(Ledger ledger);
    port::Task<> review(Ledger ledger);

    ClusterAccess& access_;
    Surveyor& surveyor_;
    ReplicaChanger& replicas_;
    const RepairOptions& options_;
    Log log_;
    Counter& finished_;
    Gauge &open_, &doubts_, &scrubbed_;
};

}  // namespace asterias::node
