// service/cluster/balancer/sizes.h: the size of a replica, for the balancer and `node list`.
// The groups of topics and of chunks count their bytes, so no batch or chunk is read.
// Threading: a thread that may wait for files.
#pragma once

#include "service/replica/cleanup/evictor.h"

namespace asterias::node {

// Errors: those of the engine.
Result<replica::Estimate> size_of_replica(port::EngineSnapshot& view, GroupId group,
                                          KeyspaceId keyspace, kv::Facet facet);

}  // namespace asterias::node
