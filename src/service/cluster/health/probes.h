// service/cluster/health/probes.h: runs the checks of GET /livez and /readyz (checks.h).
// Threading: shard 0; `access` outlives the tasks.
#pragma once

#include "service/cluster/access.h"
#include "service/cluster/health/catch_up.h"
#include "service/cluster/health/checks.h"

namespace asterias::node {

// Whether all event loops take a turn now.
port::Task<std::vector<Check>> check_live(ClusterAccess& access);
// The same, and whether this node would serve a client now: the leader of every keyspace is asked
// for one small read.
port::Task<std::vector<Check>> check_ready(ClusterAccess& access);
// Whether this node runs, reaches a majority, and has caught up since it last lacked one. It leaves
// out what would fail on all nodes at once, such as one unavailable keyspace or full disks.
// `catch_up` outlives the task, and is the same for all calls, which run one at a time.
port::Task<std::vector<Check>> check_node(ClusterAccess& access, CatchUp& catch_up);

}  // namespace asterias::node
