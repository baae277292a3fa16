// edge/shared/cluster/layout.h: the nodes of the cluster, and which of them leads which slots of
// the keyspace `default`. Threading: a value.
#pragma once

#include <optional>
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

// Whether a client is in the network of the nodes, or comes through published ports.
enum class Side : uint8_t { Inside, Outside };

// The settings public-host and public-ports of all nodes. Threading: any shard.
class Publication {
public:
    virtual Side side_of(const port::PeerIdentity& client) const = 0;
    // Returns nothing for another node whose public address is not known.
    virtual std::optional<port::Address> address_of(NodeId node, uint16_t own_port) const = 0;

protected:
    ~Publication() = default;
};

}  // namespace asterias::edge
