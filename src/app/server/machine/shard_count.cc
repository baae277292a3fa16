#include "app/server/machine/shard_count.h"

#include <algorithm>
#include <sched.h>
#include <sstream>
#include <unistd.h>

#include "app/config/identity_file.h"
#include "app/config/memory.h"
#include "app/server/limits.def"
#include "app/server/machine/descriptors.h"
#include "app/server/machine/disk_size.h"

namespace asterias::app {
namespace {

constexpr uint64_t kMemoryOfShard = uint64_t{1} << 30, kDiskOfShard = uint64_t{2} << 30;
constexpr uint64_t kDescriptorsOfShard = 4096;

uint64_t cores_by_affinity() {
    cpu_set_t set;
    // The call fails on a machine with more cores than the set holds.
    if (::sched_getaffinity(0, sizeof set, &set) != 0)
        return static_cast<uint64_t>(std::max(::sysconf(_SC_NPROCESSORS_ONLN), 1L));
    return static_cast<uint64_t>(CPU_COUNT(&set));
}

}  // namespace

uint64_t cores_allowed(const ReadFile& read, uint64_t cores) {
    for (const ControlGroup& group : control_groups(read, "cpu")) {
        const auto text = [&](const char* file) {
            return read(group.directory + file).value_or("");
        };
        // Reads the quota, which may be "max" or -1, and the period. Both are in microseconds.
        std::istringstream words(group.is_version_2 ? text("/cpu.max")
                                                    : text("/cpu.cfs_quota_us") + " " +
                                                          text("/cpu.cfs_period_us"));
        if (int64_t quota = 0, period = 0; words >> quota >> period && quota > 0 && period > 0)
            cores = std::min(cores, static_cast<uint64_t>(quota / period));
    }
    return std::max<uint64_t>(cores, 1);
}

uint32_t shards_for(const Machine& machine) {
    // Accepts an eighth less, because memory and disks are smaller than their nominal size.
    const auto fit = [](uint64_t bytes, uint64_t each) { return bytes / (each - each / 8); };
    const uint64_t least = std::min({machine.cores, fit(machine.memory_bytes, kMemoryOfShard),
                                     fit(machine.disk_bytes, kDiskOfShard),
                                     machine.descriptors / kDescriptorsOfShard});
    return static_cast<uint32_t>(std::clamp<uint64_t>(least, 1, kDefaultShardsMax));
}

uint32_t default_shards(const std::string& directory) {
    if (const auto identity = identity_in(directory)) return identity->shards;
    return shards_for({.cores = cores_allowed(read_system_file, cores_by_affinity()),
                       .memory_bytes = memory_allowed(),
                       .disk_bytes = disk_capacity(directory).value_or(UINT64_MAX),
                       .descriptors = descriptors_allowed()});
}

}  // namespace asterias::app
