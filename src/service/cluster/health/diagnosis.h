// service/cluster/health/diagnosis.h: answers `asterias why` with the findings of this node, and of
// every node that answers. Threading: shard 0.
#pragma once

#include "service/cluster/balancer/balancer.h"
#include "service/node/shard/options.h"

namespace asterias::node {

class Repairs;

class Diagnoser {
public:
    // The referenced objects must outlive this object.
    Diagnoser(ClusterAccess& access, Surveyor& surveyor, const Balancer& balancer,
              const BalanceOptions& options, const Clocks& clocks, Repairs& repairs)
        : access_(access),
          surveyor_(surveyor),
          balancer_(balancer),
          options_(options),
          clocks_(clocks),
          repairs_(repairs) {}

    // Records the certificate that the Redis port currently presents.
    void set_certificate(Certificate certificate) { certificate_ = std::move(certificate); }
    // Records the setting `databases` of this node.
    void set_databases(uint16_t count) { databases_ = count; }
    // A source adds findings about this node. It runs on every node that `asterias why` asks.
    using Source = std::function<std::vector<Finding>()>;
    void add_source(Source source) { sources_.push_back(std::move(source)); }
    // If `keyspace` is not empty, the findings of other keyspaces are left out. Errors: NotFound.
    port::Task<Result<admin::Diagnosis>> diagnose(std::string keyspace);
    // Returns the usage of cluster-wide limits. A feature's limits are included only if diagnose()
    // has recently surveyed that feature.
    limits::Uses cluster_uses() const;
    // Handles the call `why` from another node.
    port::Task<Result<Bytes>> answer(Bytes keyspace);
    // Handles the call `groups` from another node.
    port::Task<Result<Bytes>> answer_groups();

private:
    struct Cached {
        std::vector<Finding> findings;
        Instant until;
        limits::Uses uses;
    };

    // `feature` must outlive the task.
    port::Task<std::vector<Finding>> feature_findings(const Feature& feature);
    port::Task<std::vector<Finding>> find_copyless(std::vector<catalogue::Member> answering,
                                                   std::string keyspace);
    port::Task<std::vector<Finding>> own_findings(std::string keyspace);

    ClusterAccess& access_;
    Surveyor& surveyor_;
    const Balancer& balancer_;
    const BalanceOptions& options_;
    const Clocks& clocks_;
    Repairs& repairs_;
    Certificate certificate_;
    uint16_t databases_ = UINT16_MAX;
    std::vector<Source> sources_;
    std::map<kv::Facet, Cached> cached_;
};

}  // namespace asterias::node
