#include "edge/management/rates.h"

#include <gtest/gtest.h>

namespace asterias::edge_management {
namespace {

Instant second(int number) { return Instant() + seconds(number); }

TEST(Rates, OneReadingGivesNoRate) {
    Rates rates;
    EXPECT_FALSE(rates.observe("q", {.published = 7}, second(0)));
    const PerSecond rate =
        rates.observe("q", {.published = 27, .ready = 10}, second(2)).value_or(PerSecond());
    EXPECT_EQ(rate.published, 10);
    EXPECT_EQ(rate.ready, 5);
}

TEST(Rates, ABurstLeavesTheRateWithinTenSeconds) {
    Rates rates;
    rates.observe("q", {.published = 1}, second(0));
    for (int now = 1; now < 10; ++now)
        EXPECT_GT(
            rates.observe("q", {.published = 99}, second(now)).value_or(PerSecond()).published, 0);
    EXPECT_EQ(rates.observe("q", {.published = 99}, second(10)).value_or(PerSecond{1}).published,
              0);
}

TEST(Rates, AnOldReadingAndOneOfADeletedQueueAreNotUsed) {
    Rates rates;
    rates.observe("q", {.published = 50}, second(0));
    EXPECT_FALSE(rates.observe("q", {.published = 60}, second(100)));
    EXPECT_FALSE(rates.observe("q", {.published = 3}, second(102)));
}

TEST(Rates, QueuesThatAreNotAskedForAreForgotten) {
    Rates rates;
    for (int now = 0; now < 10'000; ++now)
        rates.observe(std::to_string(now), {.published = 1}, second(now));
    EXPECT_LT(rates.size(), 300U);
}

}  // namespace
}  // namespace asterias::edge_management
