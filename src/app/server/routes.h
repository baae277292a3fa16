// app/server/routes.h: the routes of the HTTP port that show or change the cluster.
#pragma once

#include "edge/http/door.h"

namespace asterias::config {
struct Loaded;
}
namespace asterias::node {
class Node;
}

namespace asterias::app {

// On shard 0. The node outlives the door. `metrics` returns the page /metrics.
void add_operator_routes(edge_http::Door& door, node::Node& node,
                         std::function<std::string()> metrics);
// /v1/config. `running` is kept up to date on shard 0, and outlives the door.
void add_config_route(edge_http::Door& door, node::Node& node, const config::Loaded& running);

}  // namespace asterias::app
