// service/cluster/repair/renewal.h: rebuilds a node whose journal or engine is damaged: the side of
// that node, and the side of its sponsor in the cluster (ADR 0036).
#pragma once

#include "service/cluster/access.h"
#include "service/cluster/limits.def"
#include "service/cluster/membership/replacer.h"
#include "service/cluster/repair/verifier.h"
#include "service/node/identity/store.h"
#include "service/node/shard/options.h"

namespace asterias::node {

// Rebuilds a node whose journal or engine is damaged. The node replaces itself, as a node with an
// empty directory would (ADR 0036).
// 1. Another node, the sponsor, confirms that every group has a healthy quorum without this node.
// 2. The file `renewal` records the decision. Every later start resumes from this step.
// 3. The sponsor removes the node's replicas from their groups, and gives it a new life number.
// 4. Only then do the files move into a folder `set-aside-N`, and a new identity is written.
// No file is deleted. Threading: shard 0.

inline constexpr std::string_view kSetAsidePrefix = "set-aside-";

// Picks an unused folder for damaged data. `disk` outlives the task. Errors: Conflict (too many).
port::Task<Result<std::string>> free_folder(port::Disk& disk, std::string directory);
// Records the decision to rebuild the node's data directory. `shard` outlives the task.
port::Task<Result<void>> decide_renewal(port::Shard& shard, std::string directory, std::string why);

// Call this before opening the engine and journals. Does nothing unless Options::damage is set or a
// renewal was decided. The references outlive the task. Errors: Corrupt (names the damage and why
// it was not repaired), and disk errors.
port::Task<Result<void>> renew_if_damaged(ClusterAccess& access, IdentityStore& store,
                                          const Options& options, uint32_t shards, Log log);

// The side of the cluster in the renewal of a damaged directory (renewal.h). The sponsor has the
// other copies of each group on that node read and compared. Only if each group has a healthy
// quorum without the node, it stores the repair, and then gives the place as for a lost directory
// (ADR 0015). Threading: shard 0.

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
