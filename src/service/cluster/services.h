// service/cluster/services.h: the parts with which a node takes its share in running the cluster.
// Threading: shard 0. Use the parts only after start().
#pragma once

#include "service/cluster/balancer/balancer.h"
#include "service/cluster/calls.h"
#include "service/cluster/health/assessor.h"
#include "service/cluster/health/clocks.h"
#include "service/cluster/health/diagnosis.h"
#include "service/cluster/keyspaces/gossip.h"
#include "service/cluster/keyspaces/keyspace_changer.h"
#include "service/cluster/keyspaces/lender.h"
#include "service/cluster/keyspaces/mover.h"
#include "service/cluster/keyspaces/resharder.h"
#include "service/cluster/keyspaces/ring_keeper.h"
#include "service/cluster/membership/locator.h"
#include "service/cluster/membership/replacer.h"
#include "service/cluster/recovery/recoverer.h"
#include "service/cluster/repair/repairs.h"
#include "service/cluster/trust_keeper.h"
#include "service/node/shard/options.h"

namespace asterias::node {

class ClusterServices {
public:
    // Adds its handlers to `calls`. The referenced objects outlive this one.
    ClusterServices(ClusterAccess& access, IdentityStore& identity, BalanceOptions balance,
                    CallTable& calls, Registry& registry, Log log);

    // Spawns the background tasks, which run until the node closes. Requires: the shards are open.
    void start();
    void tune(BalanceOptions balance);

    ClusterAccess& access() { return access_; }
    const BalanceOptions& balance() const { return balance_; }
    Surveyor& surveyor() { return surveyor_; }
    Roster& roster() { return roster_; }
    ReplicaChanger& replicas() { return replicas_; }
    Repairs& repairs() { return repairs_; }
    KeyspaceChanger& keyspaces() { return keyspaces_; }
    Lender& lender() { return lender_; }
    Assessor& assessor() { return assessor_; }
    Diagnoser& diagnoser() { return diagnoser_; }
    Recoverer& recoverer() { return recoverer_; }
    TrustKeeper& trust() { return trust_; }
    Log log() const { return log_; }

private:
    void add_calls(CallTable& calls);
    port::Task<Result<Bytes>> answer_join(Bytes payload);
    port::Task<Result<Bytes>> answer_report();

    ClusterAccess& access_;
    Log log_;
    BalanceOptions balance_;  // as tune() left them; other shards read Options::balance
    KeyspaceMover mover_;
    RingKeeper ring_keeper_{access_, log_};
    CatalogueGossip gossip_;
    ClockWatch clocks_;
    Assessor assessor_{access_};
    Surveyor surveyor_;
    Balancer balancer_;
    Roster roster_;
    Replacer replacer_;
    Locator locator_;
    Recoverer recoverer_;
    ReplicaChanger replicas_;
    Repairs repairs_;
    UsageReader usage_;
    Sizer sizer_;
    Lender lender_;
    KeyspaceChanger keyspaces_;
    Diagnoser diagnoser_;
    TrustKeeper trust_;
};

}  // namespace asterias::node
