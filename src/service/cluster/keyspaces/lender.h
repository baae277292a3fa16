// service/cluster/keyspaces/lender.h: answers the claims of the partitions that this node leads,
// in rounds that ask all leaders of their keyspace (core/catalogue/shares.h). Threading: shard 0.
#pragma once

#include "core/catalogue/shares.h"
#include "service/cluster/access.h"

namespace asterias::node {

class Lender {
public:
    // `access` outlives this.
    Lender(ClusterAccess& access, Registry& registry);

    void on_claim(GroupId group);
    // The call `shares`: carries out orders, and reports.
    port::Task<Result<Bytes>> answer(Bytes payload);

private:
    using Reports = std::map<GroupId, catalogue::ShareReport>;
    using Orders = std::vector<catalogue::ShareOrder>;

    port::Task<> lend(KeyspaceId owner);
    port::Task<> run_round(KeyspaceId owner);
    port::Task<Reports> exchange_here(KeyspaceId owner, Orders orders);
    port::Task<Reports> exchange(KeyspaceId owner, Orders orders);
    std::vector<catalogue::Sharer> sharers_of(KeyspaceId owner, const Reports& claims,
                                              const Reports& first, const Reports& last);

    ClusterAccess& access_;
    Counter& rounds_;
    std::map<KeyspaceId, bool> is_wanted_;   // while lend() runs: whether a further round is
    std::map<GroupId, int64_t> last_sizes_;  // for partitions whose leaders do not answer
    std::map<GroupId, Instant> silent_since_;
};

}  // namespace asterias::node
