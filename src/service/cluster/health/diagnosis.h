// service/cluster/health/diagnosis.h: answers `asterias why` with the findings of this node, and of
// every node that answers. Threading: shard 0.
#pragma once

#include <vector>

#include "core/catalogue/catalogue.h"
#include "service/cluster/balancer/balancer.h"
#include "service/node/shard/options.h"
#include "wire/admin/findings.h"

namespace asterias::node {

// Merges findings that have the same cause. Pure functions.

// `reported` comes from the nodes that answered, and `silent` has one finding for each other node.
// A finding with an Absence is merged into a finding about each absent node:
// 1. the node's finding in `silent`;
// 2. or else one that the node itself reports for that keyspace, such as a stopped replica;
// 3. or else a new one.
// The merged finding has the highest severity of its parts. Those of `silent` come first.
std::vector<admin::Finding> merge_by_cause(std::vector<admin::Finding> silent,
                                           const std::vector<admin::Finding>& reported);

// Replaces equal findings by the first of them, which then lists their `nodes` and `keyspaces`.
// Findings are equal if they differ only in the node and the keyspace, also where the advice names
// that keyspace. The result has the worst findings first. Among those of one severity, findings
// about whole nodes come first, because they often cause the others.
std::vector<admin::Finding> fold_and_rank(std::vector<admin::Finding> findings);

// If `finding` reports the size limit that the keyspaces of @files or of @topics share, returns the
// keyspace that has this limit. Otherwise returns nullptr.
const catalogue::Keyspace* unit_at_limit(const admin::Finding& finding,
                                         const catalogue::Catalogue& known);
// Keeps one finding for each such limit, and makes it name the keyspace that has the limit.
void merge_unit_limits(std::vector<admin::Finding>& findings, const catalogue::Catalogue& known);

class Assessor;
class Repairs;

class Diagnoser {
public:
    // The referenced objects must outlive this object.
    Diagnoser(ClusterAccess& access, Assessor& assessor, Surveyor& surveyor,
              const Balancer& balancer, const BalanceOptions& options, const Clocks& clocks,
              Repairs& repairs)
        : access_(access),
          assessor_(assessor),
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
    // The same for findings that are about no single node.
    void add_cluster_source(Source source) { cluster_sources_.push_back(std::move(source)); }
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
    port::Task<Result<std::vector<Finding>>> feature_findings(const Feature& feature);
    port::Task<std::vector<Finding>> find_copyless(std::vector<catalogue::Member> answering,
                                                   std::string keyspace);
    port::Task<std::vector<Finding>> own_findings(std::string keyspace);

    ClusterAccess& access_;
    Assessor& assessor_;
    Surveyor& surveyor_;
    const Balancer& balancer_;
    const BalanceOptions& options_;
    const Clocks& clocks_;
    Repairs& repairs_;
    Certificate certificate_;
    uint16_t databases_ = UINT16_MAX;
    std::vector<Source> sources_, cluster_sources_;
    std::map<kv::Facet, Cached> cached_;
};

}  // namespace asterias::node
