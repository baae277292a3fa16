// service/cluster/repair/file_check.h: finds the files that lack chunks. Their replicas are all
// equal, so a comparison does not see them. Threading: shard 0.
#pragma once

#include "service/cluster/repair/comparer.h"

namespace asterias::node {

inline constexpr size_t kBrokenFilesNamed = 10;

struct BrokenFiles {
    uint64_t count = 0;
    std::vector<std::string> first{};  // BUCKET/KEY
};

// It reads the manifest of each file and the sizes of its chunks, and no content. A file that is
// replaced or deleted meanwhile does not count. `access` outlives the task.
// Errors: Unavailable, Cancelled (`pace` has ended), Closed.
port::Task<Result<BrokenFiles>> find_broken_files(ClusterAccess& access, ComparePace pace);

}  // namespace asterias::node
