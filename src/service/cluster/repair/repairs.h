// service/cluster/repair/repairs.h: the parts with which a node finds and repairs damage
// (ADR 0036). This class also watches the copies on its own node. If one is stopped or damaged, it
// reads that copy:
// 1. If the engine can read it, only this copy is made anew.
// 2. If a checksum fails, the table may hold other groups, too, and the next compaction would end
//    the node. So the whole directory is renewed, for which the process has to start again.
// Threading: shard 0.
#pragma once

#include "base/backoff.h"
#include "service/cluster/calls.h"
#include "service/cluster/repair/copy_reader.h"
#include "service/cluster/repair/mender.h"
#include "service/cluster/repair/sponsor.h"
#include "wire/admin/findings.h"

namespace asterias::node {

class Repairs {
public:
    struct Parts {
        ClusterAccess& access;
        IdentityStore& identity;
        Surveyor& surveyor;
        ReplicaChanger& replicas;
        Replacer& replacer;
        const BalanceOptions& balance;
    };
    // Adds its handlers to `calls`. The referenced objects outlive this one.
    Repairs(Parts parts, CallTable& calls, Registry& registry, Log log);

    // Spawns the background tasks. Requires: the shards are open.
    void start();
    void tune(RepairOptions options) { options_ = std::move(options); }
    // `restart` closes the node and starts it again. Without it, Shard::fatal ends the node.
    void on_renewal(std::function<void()> restart) { restart_ = std::move(restart); }

    Comparer& comparer() { return comparer_; }
    Verifier& verifier() { return verifier_; }
    port::Task<std::vector<admin::Finding>> findings();

private:
    struct Attempt {
        Instant next;
        Backoff backoff{seconds(1), seconds(60)};
        bool doubted = false;  // the ledger had a doubt about the group after the last one
    };
    port::Task<> watch();
    port::Task<> heal(GroupId group);
    port::Task<Result<void>> renew(std::string damage);

    ClusterAccess& access_;
    ReplicaChanger& replicas_;
    const BalanceOptions& balance_;
    Log log_;
    RepairOptions options_;
    CopyReader reader_;
    Comparer comparer_;
    Verifier verifier_;
    Mender mender_;
    Sponsor sponsor_;
    std::function<void()> restart_;
    std::map<std::pair<GroupId, ReplicaId>, Attempt> attempts_;
    std::string engine_damage_;  // or empty
    bool renewing_ = false;
};

}  // namespace asterias::node
