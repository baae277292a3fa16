// service/cluster/recovery/pause.h: begins and ends the pause of a restored cluster
// (core/catalogue/pause.h). Threading: shard 0. The ClusterAccess outlives each task.
#pragma once

#include "core/catalogue/pause.h"
#include "service/cluster/access.h"
#include "service/cluster/calls.h"

namespace asterias::node {

void add_pause_call(CallTable& calls, ClusterAccess& access);

// Returns the reasons for which this cluster cannot be paused now.
port::Task<std::vector<std::string>> obstacles_to_pause(ClusterAccess& access);
// Returns when every node has the pause on its disk, so that no start of a node can miss it.
// Errors: Conflict (an obstacle); Timeout (a repeated call waits again); as change_catalogue().
port::Task<Result<>> begin_pause(ClusterAccess& access, catalogue::Pause pause);
// A node that is down follows when it is back. Errors: as change_catalogue().
port::Task<Result<>> end_pause(ClusterAccess& access);

}  // namespace asterias::node
