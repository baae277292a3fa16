// lab/protocols/dynamo/ring.h: consistent hashing. Each member has many points on a ring, and a key
// belongs to the members of the points that follow its hash. A new member takes keys from the
// others, and no key moves between those. Threading: immutable.
#pragma once

#include <map>
#include <string_view>

#include "lab/protocols/peer/peer.h"

namespace asterias::quorum {

class Ring {
public:
    Ring(peer::Members members, uint32_t points_each);

    const peer::Members& members() const { return members_; }
    // The first `count` different members after the key, or all if there are fewer.
    peer::Members walk(std::string_view key, size_t count) const;
    // The part of all keys for which each member comes first.
    std::map<NodeId, double> shares() const;

private:
    peer::Members members_;
    std::vector<std::pair<uint64_t, NodeId>> points_;  // sorted
};

}  // namespace asterias::quorum
