// service/cluster/membership/upgrade.h: the cluster's format version (core/store/level.h).
// Leaders follow the catalogue, so a version takes effect as soon as it is committed there.
// Threading: shard 0.
#pragma once

#include "base/log.h"
#include "service/cluster/access.h"
#include "wire/admin/nodes.h"

namespace asterias::node {

// Asks every node which format version it supports. With `finalize`, enables the newest version if
// all nodes support it. `access` must outlive the task. Errors: Conflict (a node is too old),
// Unavailable, Closed.
port::Task<Result<admin::FormatVersions>> upgrade(ClusterAccess& access, bool finalize, Log log);

// Errors: Conflict, which names each node that is too old or does not answer.
Result<void> expect_upgraded(const admin::FormatVersions& versions);

// Fails with Conflict if a node has joined, or replaced a lost one, since the nodes `asked` were
// called. The error advises to run `command` again.
Result<void> expect_same_nodes(const catalogue::Catalogue& now,
                               const std::vector<catalogue::Member>& asked,
                               const std::string& command);

}  // namespace asterias::node
