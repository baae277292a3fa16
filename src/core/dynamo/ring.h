// core/dynamo/ring.h: consistent hashing. Each member has many points on a ring, and a key
// belongs to the members of the points that follow its hash. A new member takes keys from the
// others, and no key moves between those. Threading: immutable.
#pragma once

#include <map>
#include <string_view>
#include <vector>

#include "base/ids.h"

namespace asterias::quorum {

// The place of a member among 2^64 positions. Different members have different places.
constexpr uint64_t position_of(NodeId member) {
    uint64_t mixed = member.value;
    for (int round = 0; round < 3; ++round) {
        mixed *= 0x9E37'79B9'7F4A'7C15ull;
        mixed ^= mixed >> 32;
    }
    return mixed;
}

class Ring {
public:
    Ring(std::vector<NodeId> members, uint32_t points_each);

    const std::vector<NodeId>& members() const { return members_; }
    // The first `count` different members after the key, or all if there are fewer.
    std::vector<NodeId> walk(std::string_view key, size_t count) const;
    std::vector<NodeId> walk_from(uint64_t position, size_t count) const;
    // The part of all keys for which each member comes first.
    std::map<NodeId, double> shares() const;

private:
    std::vector<NodeId> members_;
    std::vector<std::pair<uint64_t, NodeId>> points_;  // sorted
};

}  // namespace asterias::quorum
