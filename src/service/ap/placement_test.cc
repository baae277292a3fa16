#include "service/ap/placement.h"

#include <set>

#include <gtest/gtest.h>

namespace asterias::ap {
namespace {

catalogue::Ring ring_of(uint64_t nodes, uint64_t zones) {
    catalogue::Ring ring{.owners = 3};
    for (uint64_t i = 1; i <= nodes; ++i)
        ring.copies.push_back({KeyspaceId(10 + i), NodeId(i), 0, std::to_string(i % zones)});
    return ring;
}

TEST(Placement, EveryNodeOwnsAboutItsShare) {
    const Placement placement(ring_of(10, 1));
    std::map<NodeId, double> owned;
    for (size_t segment = 0; segment < kSegments; ++segment)
        for (const RingCopy* owner : placement.owners(segment))
            owned[owner->node] += 1.0 / kSegments;
    for (const auto& [node, share] : owned)
        EXPECT_NEAR(share, 0.3, 0.06) << node.value;
}

TEST(Placement, TheOwnersOfASegmentAreInDifferentZones) {
    const Placement placement(ring_of(7, 3));
    for (size_t segment = 0; segment < kSegments; ++segment) {
        std::set<std::string> zones;
        for (const RingCopy* owner : placement.owners(segment))
            zones.insert(owner->zone);
        ASSERT_EQ(zones.size(), 3u);
    }
}

TEST(Placement, Rule11OnlyTheNewNodeGainsSegmentsAndGetsTheirWritesAtOnce) {
    catalogue::Ring ring = ring_of(6, 1);
    ring.copies.back().standing = RingCopy::Standing::Joining;
    ring.next_owners = 3;
    const Placement placement(ring);
    size_t gained = 0;
    for (size_t segment = 0; segment < kSegments; ++segment) {
        const Copies holders = placement.holders(segment);
        ASSERT_LE(holders.size(), 4u);
        for (size_t i = 0; i < holders.size(); ++i)
            ASSERT_EQ(holders[i]->node == NodeId(6), i == 3);
        gained += holders.size() - 3;
    }
    EXPECT_NEAR(static_cast<double>(gained) / kSegments, 0.5, 0.1);
}

// Stored data depends on this.
TEST(Placement, TheOwnersOfAKeyNeverChange) {
    const Placement placement(ring_of(5, 1));
    std::string owners;
    for (const char* key : {"cart:1", "cart:2", "cart:3"})
        for (const RingCopy* owner : placement.owners(segment_of(key_id(0, key))))
            owners += to_string(owner->node);
    EXPECT_EQ(owners, "315134513");
}

}  // namespace
}  // namespace asterias::ap
