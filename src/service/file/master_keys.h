// service/file/master_keys.h: compares the IDs of the master keys of all nodes, for `asterias why`.
// Threading: shard 0. The references must outlive the tasks.
#pragma once

#include "service/cluster/feature.h"

namespace asterias::node {

// The call between nodes, and its handler, which returns the IDs of this node's keys.
inline constexpr std::string_view kMasterKeysCall = "master-keys";
port::Task<Result<Bytes>> answer_master_keys(ClusterAccess& access, Registry& registry);

// Returns a finding for each node that lacks a key that another node has.
port::Task<std::vector<Finding>> find_missing_keys(ClusterAccess& access);

}  // namespace asterias::node
