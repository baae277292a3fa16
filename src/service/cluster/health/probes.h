// service/cluster/health/probes.h: runs the checks of GET /livez and /readyz (checks.h).
// Threading: shard 0; `access` outlives the tasks.
#pragma once

#include "service/cluster/access.h"
#include "service/cluster/health/checks.h"

namespace asterias::node {

// Whether all event loops take a turn now.
port::Task<std::vector<Check>> check_live(ClusterAccess& access);
// The same, and whether this node would serve a client now: the leader of every keyspace is asked
// for one small read.
port::Task<std::vector<Check>> check_ready(ClusterAccess& access);

}  // namespace asterias::node
