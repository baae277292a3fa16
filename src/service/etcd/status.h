// service/cluster/health/etcd.h: what operators see of etcd's store. Nothing here creates its
// keyspace. Threading: shard 0; `access` outlives each task.
#pragma once

#include "service/cluster/access.h"
#include "wire/admin/etcd.h"
#include "wire/admin/findings.h"

namespace asterias::node {

// Errors: Unavailable, Closed.
port::Task<Result<admin::EtcdStatus>> etcd_status(ClusterAccess& access);
// The call `etcd`: the clients of this node, and the size of the keyspace if it leads that.
port::Task<Result<Bytes>> answer_etcd(ClusterAccess& access, Registry& registry);

// Pure. The findings name neither a node nor a keyspace.
std::vector<admin::Finding> judge_etcd(const admin::EtcdStatus& status);
port::Task<std::vector<admin::Finding>> find_etcd_troubles(ClusterAccess& access);

}  // namespace asterias::node
