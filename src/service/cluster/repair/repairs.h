// service/cluster/repair/repairs.h: owns the components that find and repair damage (ADR 0036).
// This class also watches the local replicas. If a replica is stopped or damaged, it is read:
// 1. If the engine can read the replica, only this replica is rebuilt.
// 2. If a checksum fails, the table may hold other groups too, and the next compaction would stop
//    the node. So the whole directory is renewed, which requires a restart of the process.
// Threading: shard 0.
#pragma once

#include "base/backoff.h"
#include "service/cluster/calls.h"
#include "service/cluster/repair/copy_reader.h"
#include "service/cluster/repair/lost_values.h"
#include "service/cluster/repair/renewal.h"
#include "service/cluster/repair/verifier.h"
#include "service/node/shard/options.h"
#include "wire/admin/findings.h"

namespace asterias::node {

// Carries out the repairs in the ledger. A faulty copy leaves its group, and its node gets a new
// one under a new number. Every node has a mender, and that of the leader of the system group
// works. Two may work for a moment: as with the balancer, an order names the membership that it was
// planned for. Threading: shard 0.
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

class Repairs {
public:
    struct RepairParts {
        ClusterAccess& access;
        IdentityStore& identity;
        Surveyor& surveyor;
        ReplicaChanger& replicas;
        Replacer& replacer;
        const BalanceOptions& balance;
    };
    // Registers its handlers in `calls`. The referenced objects must outlive this object.
    Repairs(RepairParts parts, CallTable& calls, Registry& registry, Log log);

    // Spawns the background tasks. Requires: the shards are open.
    void start();
    void tune(RepairOptions options) { options_ = std::move(options); }
    const RepairOptions& options() const { return options_; }
    // Sets the callback that restarts the node to rebuild its data. The default is Shard::fatal.
    void on_renewal(std::function<void()> restart) { restart_ = std::move(restart); }

    Comparer& comparer() { return comparer_; }
    Verifier& verifier() { return verifier_; }
    port::Task<std::vector<admin::Finding>> findings();

private:
    struct Attempt {
        Instant next;
        Backoff backoff{seconds(1), seconds(60)};
        bool doubted = false;  // the last attempt recorded an unrepaired fault in the ledger
    };
    std::optional<Finding> slow_scrub() const;
    port::Task<> watch();
    port::Task<> heal(GroupId group);
    port::Task<Result<void>> renew(std::string damage);

    ClusterAccess& access_;
    ReplicaChanger& replicas_;
    const BalanceOptions& balance_;
    const Surveyor& surveyor_;
    Log log_;
    RepairOptions options_;
    CopyReader reader_;
    Comparer comparer_;
    Verifier verifier_;
    Mender mender_;
    Sponsor sponsor_;
    LostValues lost_values_;
    std::function<void()> restart_;
    std::map<std::pair<GroupId, ReplicaId>, Attempt> attempts_;
    std::string engine_damage_;  // describes the damage, or is empty if none was found
    bool renewing_ = false;
};

}  // namespace asterias::node
