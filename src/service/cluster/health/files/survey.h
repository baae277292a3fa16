// service/cluster/health/files/survey.h: the findings for chunks that no file can reach, and for
// garbage and arrivals that wait too long. Nothing here creates a keyspace of the files.
// Threading: shard 0; `access` outlives the task.
#pragma once

#include "service/cluster/access.h"
#include "wire/admin/findings.h"

namespace asterias::node {

port::Task<std::vector<admin::Finding>> find_file_troubles(ClusterAccess& access);

}  // namespace asterias::node
