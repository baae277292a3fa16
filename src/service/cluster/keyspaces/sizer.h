// service/cluster/keyspaces/sizer.h: begins the moves of keyspaces with `--partitions auto`
// (core/catalogue/sizing.h), which the mover then carries on. That of the leader of `system`
// works. Threading: shard 0.
#pragma once

#include "service/cluster/keyspaces/usage.h"
#include "service/node/shard/options.h"

namespace asterias::node {

class Sizer {
public:
    // The references outlive this.
    Sizer(ClusterAccess& access, UsageReader& usage, const BalanceOptions& options, Log log)
        : access_(access), usage_(usage), options_(options), log_(log) {}

    // Until the node closes.
    port::Task<> run();

private:
    // A move is made when the figures have asked for it for a while.
    struct Wish {
        kv::Slots moved;
        bool splits = false;
        Instant since{};
    };
    std::vector<kv::Slots> targets_for(const catalogue::Catalogue& known, KeyspaceId owner,
                                       const GroupUses& uses) const;
    port::Task<> look(CataloguePtr known, std::vector<KeyspaceId> owners);
    port::Task<> begin(CataloguePtr known, KeyspaceId owner, std::vector<kv::Slots> targets);

    ClusterAccess& access_;
    UsageReader& usage_;
    const BalanceOptions& options_;
    Log log_;
    std::map<KeyspaceId, Wish> wishes_;
};

}  // namespace asterias::node
