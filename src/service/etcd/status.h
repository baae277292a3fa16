// service/etcd/status.h: the status of the store behind the etcd port. Threading: shard 0.
#pragma once

#include "facet/etcd/status.h"
#include "service/cluster/feature.h"

namespace asterias::node {

// `access` outlives the task. Errors: Unavailable, Closed.
port::Task<Result<admin::EtcdStatus>> etcd_status(ClusterAccess& access);
// Derives findings from `status`. They name neither a node nor a keyspace.
std::vector<Finding> judge_etcd(const admin::EtcdStatus& status);

}  // namespace asterias::node
