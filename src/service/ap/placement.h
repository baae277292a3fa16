// service/ap/placement.h: which copies of a ring own each segment. The owners are the first copies
// behind the segment on a ring of consistent hashing, in as many zones as there are.
// Threading: one shard; it works a segment out when it is first asked for.
#pragma once

#include <algorithm>
#include <memory>

#include "core/catalogue/catalogue.h"
#include "core/dynamo/ring.h"
#include "facet/ap/ids.h"

namespace asterias::ap {

using catalogue::RingCopy;
// They point into a Placement.
using Copies = std::vector<const RingCopy*>;

inline bool is_among(const Copies& copies, const RingCopy* copy) {
    return std::ranges::find(copies, copy) != copies.end();
}

class Placement {
public:
    // Requires: the ring is of a sound catalogue.
    explicit Placement(catalogue::Ring ring);
    Placement(const Placement&) = delete;

    const catalogue::Ring& ring() const { return ring_; }
    bool is_changing() const { return ring_.next_owners != 0; }
    const RingCopy* find(GroupId group) const;

    // They serve reads, and count for quorums.
    const Copies& owners(size_t segment) const;
    // The owners after the change that is under way.
    const Copies& next_owners(size_t segment) const;
    // Both, the present ones first. They receive writes.
    Copies holders(size_t segment) const;
    // All copies of the present ring, in the order in which they stand in for owners.
    Copies successors(size_t segment) const;
    const Copies& present() const { return present_.copies; }

private:
    struct Side {
        Side(Copies members, size_t owners_each);
        Copies walk(size_t segment, size_t count) const;
        const Copies& owners(size_t segment) const;

        Copies copies;
        size_t count;
        bool has_zones;
        quorum::Ring points;
        mutable std::vector<Copies> known;  // by segment
    };

    const catalogue::Ring ring_;
    const Side present_, next_;
};

using PlacementPtr = std::shared_ptr<const Placement>;

}  // namespace asterias::ap
