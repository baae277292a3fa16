#include "core/catalogue/shares.h"

#include <gtest/gtest.h>

#include "base/prng.h"
#include "core/catalogue/partitions.h"

namespace asterias::catalogue::shares_test {
namespace {

std::vector<Sharer> sharers_with(const std::vector<int64_t>& sizes) {
    std::vector<Sharer> sharers;
    for (const kv::Slots slots : even_slots(static_cast<uint32_t>(sizes.size())))
        sharers.push_back(
            {slots, {.group = GroupId(2 + sharers.size()), .bytes = sizes[sharers.size()]}});
    return sharers;
}

void claim(Sharer& sharer, int64_t more, int64_t spare) {
    sharer.report.claim = 7;
    sharer.report.needed = sharer.report.bytes + more;
    sharer.report.claimed = sharer.report.needed + spare;
    sharer.is_served = true;
}

TEST(Shares, OnePartitionMayTakeTheLastByte) {
    auto sharers = sharers_with({900, 0, 0, 50});
    claim(sharers[0], 50, 100);
    EXPECT_EQ(share_out(1000, false, sharers).at(0).allowed, 950);
    claim(sharers[0], 51, 100);
    const ShareOrder refusal = share_out(1000, false, sharers).at(0);
    EXPECT_LT(refusal.allowed, 951);
    EXPECT_EQ(refusal.elsewhere, 50);
}

TEST(Shares, WhatOthersDoNotUseIsTakenBackFirst) {
    auto sharers = sharers_with({100, 100});
    sharers[1].report.allowed = 800;
    claim(sharers[0], 700, 0);
    const auto orders = share_out(1000, false, sharers);
    ASSERT_EQ(orders.size(), 2U);
    EXPECT_LT(orders[0].allowed, 800);
    sharers[1].report.allowed = orders[1].allowed;
    EXPECT_EQ(share_out(1000, false, sharers).at(0).allowed, 800);
}

TEST(Shares, AGuessRefusesNothing) {
    auto sharers = sharers_with({500, 500});
    sharers[1].is_known = false;
    claim(sharers[0], 10, 0);
    EXPECT_FALSE(share_out(1000, false, sharers).at(0).elsewhere);
}

TEST(Shares, AllowancesStayWithinTheLimit) {
    constexpr int64_t kLimit = 10'000;
    Prng prng(1);
    const auto below = [&prng](uint64_t end) { return static_cast<int64_t>(prng.below(end)); };
    int granted = 0;
    for (int run = 0; run < 2000; ++run) {
        auto sharers = sharers_with({below(2000), below(2000), below(2000), below(2000)});
        for (Sharer& sharer : sharers) {
            sharer.report.allowed = below(2500);
            if (below(2)) claim(sharer, below(4000), below(4000));
        }
        for (const ShareOrder& order : share_out(kLimit, false, sharers)) {
            ShareReport& report = sharers.at(order.group.value - 2).report;
            if (!order.claim) continue;  // a cut may be lost
            EXPECT_LE(order.allowed, std::max(report.claimed, report.allowed));
            granted += order.allowed >= report.needed;
            report.allowed = order.allowed;
        }
        int64_t all = 0;
        for (const Sharer& sharer : sharers)
            all += std::max(sharer.report.bytes, sharer.report.allowed);
        ASSERT_LE(all, kLimit) << run;
    }
    EXPECT_GT(granted, 1000);
}

TEST(Shares, AFullCacheEvictsWhereItHasLent) {
    auto sharers = sharers_with({900, 60, 60, 0});
    claim(sharers[1], 0, 0);
    const auto orders = share_out(1000, true, sharers);
    ASSERT_EQ(orders.size(), 2U);
    EXPECT_TRUE(orders[0].evicts);
    EXPECT_EQ(orders[0].allowed, 880);
    EXPECT_FALSE(orders[1].evicts);
    EXPECT_GT(orders[1].allowed, 60);
    for (const ShareOrder& order : share_out(1020, true, sharers))
        EXPECT_FALSE(order.evicts);
}

}  // namespace
}  // namespace asterias::catalogue::shares_test
