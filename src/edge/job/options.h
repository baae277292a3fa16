// edge/job/options.h: the settings with which a node runs jobs.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/time.h"

namespace asterias::port {
class Launcher;
}  // namespace asterias::port

namespace asterias::edge_job {

// This node's current view of the cluster.
struct Membership {
    std::vector<uint64_t> nodes;  // node IDs, in ascending order
    bool is_drained = false;      // this node is drained
};

struct Options {
    bool is_on = false;            // jobs
    uint64_t memory_bytes = 0;     // jobs-memory, or 0 for half of the process's memory limit
    uint32_t copies_max = 64;      // jobs-copies-max
    std::string paths{};           // jobs-paths, separated by commas
    std::string user = "nobody";   // jobs-user
    uint32_t nice = 10;            // jobs-nice
    Duration lease = seconds(15);  // jobs-lease

    // The members below are not settings. Without a launcher, the node runs no jobs.
    std::shared_ptr<port::Launcher> launcher{};
    std::string host{};  // the host name or address at which jobs on this node are reached
    std::function<Membership()> membership{};
};

// Splits the setting jobs-paths into paths without trailing slashes. Errors: InvalidArgument.
Result<std::vector<std::string>> read_paths(std::string_view setting);

}  // namespace asterias::edge_job
