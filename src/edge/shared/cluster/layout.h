// edge/shared/cluster/layout.h: the nodes of the cluster, and which of them leads which slots of
// the keyspace `default`. Threading: a value.
#pragma once

#include <vector>

#include "base/ids.h"
#include "core/store/slot.h"
#include "port/net.h"

namespace asterias::edge {

struct Layout {
    struct Node {
        NodeId id;
        port::Address redis;
        uint16_t peer_port = 0;
        bool is_connected = false;  // true for this node
        bool is_alive = false;      // it is reached, and its beats arrive; true for this node
    };
    struct Run {
        kv::Slots slots;
        KeyspaceId partition;
        NodeId leader;  // 0 if none is known
        GroupId group{};
    };

    uint64_t generation = 0;  // of the catalogue
    std::vector<Node> nodes;
    std::vector<Run> runs;  // ascending; together they have all slots
};

}  // namespace asterias::edge
