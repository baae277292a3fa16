// core/catalogue/sizing.h: the next move of a keyspace whose partitions follow its size and load.
// A partition above a limit is split. Neighbours are merged if together they are below a quarter of
// both limits, so that neither move undoes the other. Threading: values.
#pragma once

#include <vector>

#include "core/store/slot.h"

namespace asterias::catalogue {

// If one key or hash tag has so much of the size or the load, a split would not halve it.
inline constexpr uint64_t kIndivisiblePercent = 50;

struct SplitLimits {
    uint64_t bytes = 0, load = 0;  // the load is in commands per second
    size_t cores = 1;              // more busy partitions than this would serve no more
};

struct PartUse {
    kv::Slots slots;
    uint64_t bytes = 0, load = 0;
    uint64_t heaviest_percent = 0, hottest_percent = 0;  // of one key or hash tag
};

// The targets, or none. `parts` are all holders, ascending by slot.
std::vector<kv::Slots> targets_by_use(const std::vector<PartUse>& parts, SplitLimits limits);

}  // namespace asterias::catalogue
