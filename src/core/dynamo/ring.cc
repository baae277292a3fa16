#include "core/dynamo/ring.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/hash.h"
#include "base/prng.h"

namespace asterias::quorum {

Ring::Ring(std::vector<NodeId> members, uint32_t points_each) : members_(std::move(members)) {
    for (const NodeId member : members_) {
        Prng points(position_of(member));
        for (uint32_t i = 0; i < points_each; ++i)
            points_.emplace_back(points.next(), member);
    }
    CHECK(!points_.empty(), "every key needs an owner");
    std::sort(points_.begin(), points_.end());
}

std::vector<NodeId> Ring::walk(std::string_view key, size_t count) const {
    return walk_from(stable_hash(key), count);
}

std::vector<NodeId> Ring::walk_from(uint64_t position, size_t count) const {
    std::vector<NodeId> found;
    auto point = std::lower_bound(points_.begin(), points_.end(), std::pair(position, NodeId()));
    for (; found.size() < std::min(count, members_.size()); ++point) {
        if (point == points_.end()) point = points_.begin();
        if (std::ranges::find(found, point->second) == found.end()) found.push_back(point->second);
    }
    return found;
}

std::map<NodeId, double> Ring::shares() const {
    if (members_.size() == 1) return {{members_.front(), 1.0}};
    std::map<NodeId, double> shares;
    uint64_t previous = points_.back().first;
    for (const auto& [position, member] : points_)
        shares[member] +=
            static_cast<double>(position - std::exchange(previous, position)) * 0x1p-64;
    return shares;
}

}  // namespace asterias::quorum
