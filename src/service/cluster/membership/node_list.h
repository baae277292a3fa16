// service/cluster/membership/node_list.h: what each node holds, and what the balancer moves. Pure.
#pragma once

#include "service/cluster/balancer/surveyor.h"
#include "wire/admin/nodes.h"

namespace asterias::node {

admin::NodeList node_list(const ClusterView& seen, const BalanceOptions& options);

}  // namespace asterias::node
