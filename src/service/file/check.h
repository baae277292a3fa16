// service/file/check.h: finds the files that lack chunks. Threading: shard 0.
#pragma once

#include "service/cluster/feature.h"

namespace asterias::node {

// Reads the manifest of each version and the sizes of its chunks, but no content. A file that is
// replaced or deleted meanwhile does not count. `access` outlives the task.
// Errors: Unavailable, Cancelled (`pace` has ended), Closed.
port::Task<Result<std::optional<ContentFault>>> find_broken_files(ClusterAccess& access,
                                                                  ComparePace pace);

}  // namespace asterias::node
