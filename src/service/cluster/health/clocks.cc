#include "service/cluster/health/clocks.h"

#include <algorithm>

namespace asterias::node {

Clocks judge_clocks(const std::map<NodeId, Duration>& ahead) {
    std::vector<Duration> all{Duration::zero()};
    for (const auto& [node, d] : ahead)
        all.push_back(d);
    std::ranges::sort(all);
    const Duration median = all[all.size() / 2];
    const auto agree = std::ranges::count_if(
        all, [&](Duration d) { return d - median <= kClockOff && median - d <= kClockOff; });
    Clocks clocks{.earliest = all[(all.size() - 1) / 2], .latest = median};
    clocks.known = all.size() > 2 && 2 * static_cast<size_t>(agree) > all.size();
    clocks.ahead = all.size() == 2 ? -ahead.begin()->second : -median;
    for (const auto& [node, d] : ahead)
        if (d - median <= kClockOff && median - d <= kClockOff) clocks.right.push_back(node);
    return clocks;
}

}  // namespace asterias::node
