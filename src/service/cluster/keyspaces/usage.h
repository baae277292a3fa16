// service/cluster/keyspaces/usage.h: what the leaders of groups report: their size, load and
// hottest keys, and their transactions in doubt.
#pragma once

#include "core/catalogue/sizing.h"
#include "service/cluster/balancer/surveyor.h"
#include "service/cluster/health/findings.h"
#include "service/node/shard/options.h"
#include "wire/admin/keyspaces.h"
#include "wire/members.h"

namespace asterias::node {

// The size, the load and the hottest keys of groups, as their leaders know them. Threading: shard
// 0.
struct GroupUse {
    NodeId leader;
    Term term;
    uint64_t copies_heard = 0;
    uint64_t bytes = 0, load = 0;
    bool is_exact = false, is_weighed = false;
    replica::HotKey heaviest{};
    std::vector<replica::HotKey> hottest{};
    WIRE_FIELDS(leader, term, copies_heard, bytes, load, is_exact, is_weighed, heaviest, hottest)
};
using GroupUses = std::map<GroupId, GroupUse>;

class UsageReader {
public:
    // The referenced objects must outlive this object.
    UsageReader(ClusterAccess& access, const Surveyor& surveyor, const BalanceOptions& options)
        : access_(access), surveyor_(surveyor), options_(options) {}

    // Reads one keyspace's groups, or all if `owner` is 0. Omits groups whose leader is silent.
    port::Task<GroupUses> read(KeyspaceId owner);
    // Handles the call `usage` from another node.
    port::Task<Result<Bytes>> answer(Bytes payload);
    // Reports groups led by this node where one key or hash tag dominates, so no split would help.
    std::vector<Finding> findings() const;

private:
    ClusterAccess& access_;
    const Surveyor& surveyor_;
    const BalanceOptions& options_;
};

admin::KeyspaceUsage usage_of(const std::vector<const catalogue::Keyspace*>& holders,
                              const GroupUses& uses, const MayRead& may_read);

// Asks the leaders of all groups for their transactions in doubt. Threading: shard 0.

// Leaves out those that are just running. `access` outlives the task. Errors: Closed.
port::Task<Result<admin::TransactionList>> list_transactions(ClusterAccess& access,
                                                             MayRead may_read);

}  // namespace asterias::node
