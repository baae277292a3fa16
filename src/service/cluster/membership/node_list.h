// service/cluster/membership/node_list.h: what each node holds, and what the balancer moves. Pure.
#pragma once

#include "service/cluster/balancer/surveyor.h"
#include "service/node/shard/options.h"
#include "wire/admin/nodes.h"

namespace asterias::node {

admin::NodeList node_list(const ClusterView& seen, const BalanceOptions& options);
// Why the copies of rings cannot leave that node, and the way out, or an empty text.
std::string ring_obstacle_on(const catalogue::Catalogue& catalogue, NodeId node,
                             const std::vector<NodeId>& up);

}  // namespace asterias::node
