// service/cluster/regions/distances.h: measures the round trips from this node to other regions,
// and stores them in ClusterAccess. It asks one node of each region in turn, so its cost does not
// grow with the nodes, and a cluster with one region pays nothing. Threading: shard 0.
#pragma once

#include "service/cluster/access.h"

namespace asterias::node {

// Runs until the node closes. `access` outlives the task.
port::Task<> measure_distances(ClusterAccess& access);
// Reports a region whose round trip is too long for an election.
std::vector<Finding> findings_of_distances(const ClusterAccess& access);

}  // namespace asterias::node
