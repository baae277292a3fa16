// app/server/machine/shard_count.h: how many shards a node has if its operator does not say.
#pragma once

#include <cstdint>
#include <string>

#include "app/config/cgroups.h"

namespace asterias::app {

// Returns `cores`, or fewer if the processor quota of the control groups is lower.
uint64_t cores_allowed(const ReadFile& read, uint64_t cores);

// What the process may use.
struct Machine {
    uint64_t cores = 1, memory_bytes = 0, disk_bytes = 0, descriptors = 0;
};
// One for each core, as far as the rest suffices for the budgets, journals and connections.
uint32_t shards_for(const Machine& machine);

// A directory keeps its number, and a new one gets that of this machine.
uint32_t default_shards(const std::string& directory);

}  // namespace asterias::app
