// service/cluster/keyspaces/mover.h: carries on the keyspaces that are being created, divided or
// dropped. Every node has one, and that of the leader of the system group works.
// Threading: shard 0.
#pragma once

#include <set>

#include "service/cluster/health/findings.h"
#include "service/cluster/keyspaces/lifecycle.h"
#include "service/cluster/keyspaces/resharder.h"

namespace asterias::node {

class KeyspaceMover {
public:
    KeyspaceMover(ClusterAccess& access, Registry& registry, Log log);

    // Until the node closes.
    port::Task<> run();
    // The keyspaces whose moves do not get on.
    std::vector<Finding> findings() const;

private:
    // Steps that failed in a row, without moving a byte.
    struct Stall {
        Instant since, last;
        uint64_t moved_bytes = 0;
    };
    void note_step(KeyspaceId id, bool has_stepped);
    bool is_due(const catalogue::Catalogue& now, KeyspaceId id);
    port::Task<> carry_on(KeyspaceId id);
    port::Task<bool> step(KeyspaceId id);

    ClusterAccess& access_;
    Counter& moved_bytes_;
    Lifecycle lifecycle_;
    Resharder resharder_;
    std::set<KeyspaceId> carried_;
    KeyspaceId last_begun_;
    std::map<KeyspaceId, Stall> stalls_;
};

}  // namespace asterias::node
