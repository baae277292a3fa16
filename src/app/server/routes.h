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

class AppRestorer;
class Gateways;

// Adds the pages and the routes of all operator commands. Call on shard 0, which keeps `running` up
// to date. The references outlive the door. `metrics` returns the page /metrics.
// `unapplied` returns why the file of the setting apply keeps the node from being ready, or "".
void add_operator_routes(edge_http::Door& door, node::Node& node, const config::Loaded& running,
                         edge::Guard& guard, const Gateways& gateways, AppRestorer& restorer,
                         std::function<std::string()> unapplied,
                         std::function<std::string()> metrics);

}  // namespace asterias::app
