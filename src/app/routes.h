// app/routes.h: the routes of the HTTP port that show or change the cluster.
#pragma once

#include "edge/http/door.h"

namespace asterias::node {
class Node;
}

namespace asterias::app {

// On shard 0. The node outlives the door. `metrics` returns the page /metrics.
void add_operator_routes(edge_http::Door& door, node::Node& node,
                         std::function<std::string()> metrics);

}  // namespace asterias::app
