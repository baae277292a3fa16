// service/cluster/keyspaces/resharder.h: changes the partitions of keyspaces: begins the moves of
// `--partitions auto`, and takes the next step of each move.
#pragma once

#include "service/cluster/keyspaces/filler.h"
#include "service/cluster/keyspaces/usage.h"
#include "service/node/shard/options.h"

namespace asterias::node {

// Takes the next step for the partitions of a keyspace (core/catalogue/partitions.h). Threading:
// shard 0.
class Resharder {
public:
    // The references outlive this.
    Resharder(ClusterAccess& access, Counter& moved_bytes, Log log)
        : access_(access), moved_bytes_(moved_bytes), log_(log) {}

    // False if the keyspace only has retired partitions that stay for a while.
    bool is_due(const catalogue::Catalogue& now, const catalogue::Keyspace& owner);
    // True if it has changed the catalogue.
    port::Task<bool> step(CataloguePtr now, KeyspaceId owner);

private:
    using Change = std::function<catalogue::Catalogue(const catalogue::Catalogue&)>;

    port::Task<bool> begin(CataloguePtr known, KeyspaceId owner);
    port::Task<bool> fill(Orders orders, KeyspaceId owner, catalogue::Move move,
                          catalogue::Tenure tenure);
    port::Task<bool> remove(Orders::Sides retired);
    Orders::Sides expired(const catalogue::Catalogue& now, const catalogue::Keyspace& owner);
    // Changes the newest catalogue, if these groups still have that tenure.
    port::Task<bool> store(Orders::Sides groups, catalogue::Tenure tenure, Change change);

    ClusterAccess& access_;
    Counter& moved_bytes_;
    Log log_;
    std::map<GroupId, Instant> retired_since_;  // as far as this node has seen
};

// Begins the moves of keyspaces with `--partitions auto` (core/catalogue/sizing.h), which the mover
// then carries on. That of the leader of `system` works. Threading: shard 0.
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
