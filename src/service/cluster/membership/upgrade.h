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

// Fails with Conflict if a node has joined, or replaced a lost one, since the nodes `asked` were
// called. The error advises to run `command` again.
Result<void> expect_same_nodes(const catalogue::Catalogue& now,
                               const std::vector<catalogue::Member>& asked,
                               const std::string& command);

}  // namespace asterias::node
