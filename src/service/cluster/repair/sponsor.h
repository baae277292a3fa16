// service/cluster/repair/sponsor.h: the side of the cluster in the renewal of a damaged directory
// (renewal.h). The sponsor has the other copies of each group on that node read and compared. Only
// if each group has a healthy quorum without the node, it stores the repair, and then gives the
// place as for a lost directory (ADR 0015). Threading: shard 0.
#pragma once

#include "service/cluster/membership/replacer.h"
#include "service/cluster/repair/verifier.h"
#include "service/node/shard/options.h"

namespace asterias::node {

// The rate of a comparison on which a repair waits: that of the scrub or of a new copy.
uint64_t urgent_rate(const RepairOptions& repair, uint64_t copy_rate);

class Sponsor {
public:
    // The referenced objects outlive this one.
    Sponsor(ClusterAccess& access, Comparer& comparer, Replacer& replacer, IdentityStore& identity,
            const RepairOptions& options, const BalanceOptions& balance)
        : access_(access),
          comparer_(comparer),
          replacer_(replacer),
          store_(identity),
          options_(options),
          balance_(balance) {}

    // The call `renew`. Errors: Limit (the copies are being read; ask this node again),
    // NotFound (a group has no healthy quorum now), Unavailable, Conflict (for good).
    port::Task<Result<Bytes>> answer(Bytes payload);
    // Compares, and stores the repair. Errors: NotFound, Unavailable, Conflict, Closed.
    port::Task<Result<void>> approve(RenewRequest request);

private:
    Result<void> check(const RenewRequest& request) const;
    port::Task<> approve_aside(RenewRequest request);

    ClusterAccess& access_;
    Comparer& comparer_;
    Replacer& replacer_;
    IdentityStore& store_;
    const RepairOptions& options_;
    const BalanceOptions& balance_;
    std::map<NodeId, std::optional<Error>> approvals_;  // without an error while it runs
};

}  // namespace asterias::node
