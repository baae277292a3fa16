// edge/job/door.h: the runner of a node's programs, as a door without a port.
// Threading: one shard.
#pragma once

#include "edge/job/options.h"

namespace asterias::edge {
class Gateway;
}  // namespace asterias::edge

namespace asterias::edge_job {

// Only that of shard 0 works, and only with Options::membership. The gateway outlives the door.
std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, Options options);

// The paths of the setting jobs-paths, without slashes at their ends. Errors: InvalidArgument.
Result<std::vector<std::string>> read_paths(std::string_view setting);

}  // namespace asterias::edge_job
