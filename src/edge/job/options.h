// edge/job/options.h: the settings with which a node runs programs.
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

// The cluster, as this node knows it now.
struct Membership {
    std::vector<uint64_t> nodes;  // ascending
    bool is_drained = false;      // this node
};

struct Options {
    bool is_on = false;            // jobs
    uint64_t memory_bytes = 0;     // jobs-memory; 0: half of what the process may use
    uint32_t copies_max = 64;      // jobs-copies-max
    std::string paths{};           // jobs-paths, with commas
    std::string user = "nobody";   // jobs-user
    uint32_t nice = 10;            // jobs-nice
    Duration lease = seconds(15);  // jobs-lease

    // No settings. Without a launcher, the node runs no programs.
    std::shared_ptr<port::Launcher> launcher{};
    std::string host{};  // at which others reach the ports of programs
    std::function<Membership()> membership{};
};

// The paths of the setting jobs-paths, without slashes at their ends. Errors: InvalidArgument.
Result<std::vector<std::string>> read_paths(std::string_view setting);

}  // namespace asterias::edge_job
