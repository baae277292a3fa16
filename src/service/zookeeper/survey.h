// service/zookeeper/survey.h: asks the leader of ZooKeeper's tree for a view. Threading: shard 0.
#pragma once

#include "facet/zookeeper/survey.h"
#include "service/cluster/feature.h"

namespace asterias::node {

// Returns the JSON of the view, or an empty text if no client has used the port. `access` outlives
// the task.
port::Task<Result<std::string>> survey_zookeeper(ClusterAccess& access, zookeeper::Survey survey);

}  // namespace asterias::node
