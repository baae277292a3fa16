// service/cluster/membership/upgrade.h: the format version of the cluster (core/store/level.h).
// Leaders follow the catalogue, so a version holds from the moment at which it is committed.
// Threading: shard 0.
#pragma once

#include "service/cluster/access.h"
#include "wire/admin/nodes.h"

namespace asterias::node {

// Asks every node which version it knows. With `finalize`, releases the newest one if all nodes
// know it. `access` outlives the task. Errors: Conflict (a node is not that far), Unavailable,
// Closed.
port::Task<Result<admin::FormatVersions>> upgrade(ClusterAccess& access, bool finalize, Log log);

}  // namespace asterias::node
