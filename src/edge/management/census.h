// edge/management/census.h: the census of the AMQP connections of all nodes, and the commands
// AMQP.* that answer from it.
#pragma once

#include <map>

#include "edge/shared/context.h"
#include "facet/management/census.h"

namespace asterias::edge_management {

// Asks all nodes about their AMQP connections, and joins the pages.
// 1. The nodes are asked at the same time, and the pages of one node one after the other.
// 2. A node to which this node has no connection on any shard counts as down, and is left out.
// Threading: one shard.
struct Census {
    std::vector<management::Connection> connections{};  // by node, then by shard and age
    std::map<NodeId, management::Node> nodes{};         // for Depth::Node
    std::string gap{};  // names a node that was asked and has not answered, or is empty
};

// Asks the node `only`, or all nodes if that is 0. Calls `done` once, perhaps before it returns.
// The gateway may be gone by then.
void take_census(edge::Gateway& gateway, const management::Query& query, NodeId only,
                 std::move_only_function<void(Census)> done);

// The name of a node in the form NAME@HOST, which RabbitMQ's clients expect.
inline std::string node_name(uint64_t node) { return "asterias@node" + std::to_string(node); }
inline std::string channel_name(const management::Connection& connection, uint64_t number) {
    return connection.name + " (" + std::to_string(number) + ")";
}

}  // namespace asterias::edge_management
