// service/cluster/keyspaces/ring_keeper.h: makes the rings of keyspaces of the mode `ap` follow the
// nodes (core/catalogue/rings.h). The leader of the system group does this. It fills the owners of
// the next ring, and removes copies that have left and are empty. Threading: shard 0.
#pragma once

#include "base/log.h"
#include "service/ap/placement.h"
#include "service/cluster/access.h"

namespace asterias::node {

class RingKeeper {
public:
    // `access` outlives this.
    RingKeeper(ClusterAccess& access, Log log) : access_(access), log_(log) {}

    // Until the node closes.
    port::Task<> run();

private:
    port::Task<> keep(KeyspaceId id);
    port::Task<bool> fill_next_ring(ap::PlacementPtr placement);
    port::Task<> remove_left(ap::PlacementPtr placement);
    // Its data will never be read again: it is lost, or an operator removes its silent node.
    bool is_given_up(const catalogue::RingCopy& copy);

    ClusterAccess& access_;
    Log log_;
    std::map<KeyspaceId, Instant> silent_since_;  // of copies
};

}  // namespace asterias::node
