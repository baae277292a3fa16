#include "service/ap/placement.h"

#include "core/catalogue/regions.h"

namespace asterias::ap {
namespace {

using Standing = RingCopy::Standing;

// Part of the stored format: with another number, keys would have other owners.
constexpr uint32_t kPointsEach = 128;
constexpr uint64_t kSegmentWidth = UINT64_MAX / kSegments + 1;

Copies members_and(const catalogue::Ring& ring, Standing other) {
    Copies copies;
    for (const RingCopy& copy : ring.copies)
        if (copy.standing == Standing::Member || copy.standing == other) copies.push_back(&copy);
    return copies;
}

std::vector<NodeId> nodes_of(const Copies& copies) {
    std::vector<NodeId> nodes;
    for (const RingCopy* copy : copies)
        if (std::ranges::count(nodes, copy->node) == 0) nodes.push_back(copy->node);
    return nodes;
}

}  // namespace

Placement::Side::Side(Copies members, size_t owners_each)
    : copies(std::move(members)),
      count(owners_each),
      has_zones(std::ranges::any_of(
          copies, [this](const RingCopy* copy) { return copy->zone != copies.front()->zone; })),
      points(nodes_of(copies), kPointsEach) {}

Copies Placement::Side::walk(size_t segment, size_t most) const {
    Copies found;
    for (const NodeId node : points.walk_from(segment * kSegmentWidth, most))
        found.push_back(*std::ranges::find(copies, node, &RingCopy::node));
    return found;
}

const Copies& Placement::Side::owners(size_t segment) const {
    known.resize(kSegments);
    Copies& owners = known[segment];
    if (!owners.empty()) return owners;
    Copies left = walk(segment, has_zones ? copies.size() : count);
    while (owners.size() < count && !left.empty()) {
        const auto next = std::ranges::min_element(left, {}, [&owners](const RingCopy* copy) {
            const auto region = [](const RingCopy* one) {
                return catalogue::region_of_ring_zone(one->zone);
            };
            return std::pair(std::ranges::count(owners, region(copy), region),
                             std::ranges::count(owners, copy->zone, &RingCopy::zone));
        });
        owners.push_back(*next);
        left.erase(next);
    }
    return owners;
}

Placement::Placement(catalogue::Ring ring)
    : ring_(std::move(ring)),
      present_(members_and(ring_, Standing::Leaving), ring_.owners),
      next_(members_and(ring_, Standing::Joining), ring_.next_owners) {}

const RingCopy* Placement::find(GroupId group) const {
    const auto found = std::ranges::find(ring_.copies, group, &RingCopy::group);
    return found == ring_.copies.end() ? nullptr : &*found;
}

const Copies& Placement::owners(size_t segment) const { return present_.owners(segment); }

const Copies& Placement::next_owners(size_t segment) const {
    return (is_changing() ? next_ : present_).owners(segment);
}

Copies Placement::holders(size_t segment) const {
    Copies all = owners(segment);
    for (const RingCopy* copy : next_owners(segment))
        if (!is_among(all, copy)) all.push_back(copy);
    return all;
}

Copies Placement::successors(size_t segment) const {
    return present_.walk(segment, present_.copies.size());
}

}  // namespace asterias::ap
