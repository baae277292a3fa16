#include "core/catalogue/sizing.h"

#include <gtest/gtest.h>

#include "core/catalogue/partitions.h"

namespace asterias::catalogue::sizing_test {
namespace {

using Targets = std::vector<kv::Slots>;
constexpr SplitLimits kLimits{.bytes = 1000, .load = 100, .cores = 3};
constexpr kv::Slots kLow{0, 8192}, kHigh{8192, 16384};

TEST(Sizing, SplitsTheWorstPartitionIntoPiecesBelowTheLimit) {
    EXPECT_EQ(targets_by_use({{kLow, 1000, 100}, {kHigh, 900, 0}}, kLimits), Targets());
    EXPECT_EQ(targets_by_use({{kLow, 1100}, {kHigh, 4000}}, kLimits), even_slots(6, kHigh));
    EXPECT_EQ(targets_by_use({{kLow, 0, 120}, {kHigh, 300}}, kLimits), even_slots(2, kLow));
}

TEST(Sizing, MakesNoMoreBusyPartitionsThanCores) {
    EXPECT_EQ(targets_by_use({{{}, 0, 5000}}, kLimits), even_slots(3));
    const auto three = even_slots(3);
    EXPECT_EQ(targets_by_use({{three[0], 0, 900}, {three[1], 0, 900}, {three[2], 0, 900}}, kLimits),
              Targets());
}

TEST(Sizing, DoesNotSplitForOneKey) {
    EXPECT_EQ(targets_by_use({{{}, 5000, 0, 90, 0}}, kLimits), Targets());
    EXPECT_EQ(targets_by_use({{{}, 0, 5000, 0, 90}}, kLimits), Targets());
    EXPECT_EQ(targets_by_use({{{0, 1}, 5000}, {{1, 16384}, 500}}, kLimits), Targets());
}

TEST(Sizing, MergesNeighboursThatAreSmallAndIdleTogether) {
    const auto four = even_slots(4);
    EXPECT_EQ(
        targets_by_use({{four[0], 200}, {four[1], 60}, {four[2], 60}, {four[3], 60, 30}}, kLimits),
        Targets({{four[1].first, four[2].end}}));
}

TEST(Sizing, APlanHasEveryMove) {
    EXPECT_EQ(moves_towards(even_slots(2), 4), Targets({kLow, kHigh}));
    EXPECT_EQ(moves_towards(even_slots(4), 4), Targets());
    EXPECT_EQ(moves_towards(even_slots(16), 1).size(), 3U);
}

}  // namespace
}  // namespace asterias::catalogue::sizing_test
