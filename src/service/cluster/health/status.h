// service/cluster/health/status.h: what this node reports about its cluster.
// Threading: shard 0; `access` outlives the tasks.
#pragma once

#include "service/cluster/access.h"
#include "wire/admin/nodes.h"
#include "wire/admin/status.h"

namespace asterias::node {

port::Task<admin::NodeStatus> node_status(ClusterAccess& access);
// For a client that has to ask another node when this one is gone.
port::Task<admin::Endpoints> http_endpoints(ClusterAccess& access);

}  // namespace asterias::node
