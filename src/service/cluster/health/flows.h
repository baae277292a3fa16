// service/cluster/health/flows.h: the finding for runs that wait for an operator. Nothing here
// creates the keyspace of the flows. Threading: shard 0; `access` outlives the task.
#pragma once

#include "service/cluster/access.h"
#include "wire/admin/findings.h"

namespace asterias::node {

port::Task<std::vector<admin::Finding>> find_stuck_flows(ClusterAccess& access);

}  // namespace asterias::node
