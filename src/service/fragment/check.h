// service/fragment/check.h: reads all fragments of the cluster, for `asterias verify`.
// Threading: shard 0. `access` outlives the task.
#pragma once

#include <set>

#include "service/cluster/access.h"

namespace asterias::fragment {

// The fragments that their nodes cannot read. Nodes and disks that are down do not count.
struct Damage {
    uint64_t fragments = 0, rebuilt = 0;
    std::set<uint64_t> nodes{};
    std::set<uint64_t> lost_blobs{};  // the first ones that lack more than their parity
};

// If `repairs` is false, the nodes neither remember nor rebuild what they find. `pace` is a
// node::ComparePace. Errors: Unavailable, Cancelled.
port::Task<Result<Damage>> read_all(node::ClusterAccess& access,
                                    std::function<std::optional<uint64_t>()> pace, bool repairs);

}  // namespace asterias::fragment
