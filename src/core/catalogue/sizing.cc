#include "core/catalogue/sizing.h"

#include <cmath>

#include "core/catalogue/partitions.h"

namespace asterias::catalogue {
namespace {

constexpr uint64_t kMergedPart = 4;
constexpr double kPiecesPerLimit = 1.5, kPiecesMax = 16;

double times(uint64_t amount, uint64_t limit, uint64_t percent_of_one) {
    return percent_of_one >= kIndivisiblePercent
               ? 0
               : static_cast<double>(amount) / static_cast<double>(limit);
}

std::vector<kv::Slots> split_of(const std::vector<PartUse>& parts, SplitLimits limits) {
    const auto busy = static_cast<size_t>(std::ranges::count_if(
        parts, [&](const PartUse& part) { return part.load > limits.load / kMergedPart; }));
    const auto most_by_load = static_cast<double>(limits.cores - std::min(limits.cores, busy) + 1);
    double worst = 1, pieces = 1;
    kv::Slots chosen;
    for (const PartUse& part : parts) {
        const double size = times(part.bytes, limits.bytes, part.heaviest_percent);
        const double load =
            busy < limits.cores ? times(part.load, limits.load, part.hottest_percent) : 0;
        if (std::max(size, load) <= worst || part.slots.size() == 1) continue;
        worst = std::max(size, load);
        pieces = std::max(size * kPiecesPerLimit, std::min(load * kPiecesPerLimit, most_by_load));
        chosen = part.slots;
    }
    const auto room = static_cast<uint32_t>(kPartitionsMax + 1 - parts.size());
    const uint32_t count = std::min(
        {static_cast<uint32_t>(std::ceil(std::min(pieces, kPiecesMax))), chosen.size(), room});
    return count > 1 ? even_slots(count, chosen) : std::vector<kv::Slots>();
}

std::vector<kv::Slots> merge_of(const std::vector<PartUse>& parts, SplitLimits limits) {
    for (size_t first = 0; first < parts.size(); ++first) {
        size_t end = first;
        for (uint64_t bytes = 0, load = 0; end < std::min(parts.size(), first + kMoveSourcesMax);
             ++end) {
            bytes += parts[end].bytes;
            load += parts[end].load;
            if (bytes >= limits.bytes / kMergedPart || load >= limits.load / kMergedPart) break;
        }
        if (end > first + 1) return {{parts[first].slots.first, parts[end - 1].slots.end}};
    }
    return {};
}

}  // namespace

std::vector<kv::Slots> targets_by_use(const std::vector<PartUse>& parts, SplitLimits limits) {
    auto targets = split_of(parts, limits);
    return targets.empty() ? merge_of(parts, limits) : targets;
}

}  // namespace asterias::catalogue
