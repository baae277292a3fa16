#include "wire/limits/metrics.h"

#include <gtest/gtest.h>

namespace asterias::limits {
namespace {

TEST(LimitMetrics, ARefusalIsRecentForTenMinutesAndStaysInTheTotal) {
    Refusals refusals;
    for (const int second : {0, 30, 300})
        refusals.add(*find("keys-max"), Instant(seconds(second)));
    const auto at = [&](int second) {
        return refusals.counts(Instant(seconds(second)))["keys-max"];
    };
    EXPECT_EQ(at(599).recent, 3u);
    EXPECT_EQ(at(600).recent, 1u);
    EXPECT_EQ(at(900).recent, 0u);
    EXPECT_EQ(at(900).total, 3u);
}

TEST(LimitMetrics, ThePageHasTheLimitsOfANodeAndOnlyTheCountersThatMatter) {
    const std::string page = metrics_text([](std::string_view) { return 2500; },
                                          {{"maxclients", 8}}, {{"keys-max", {3, 1}}});
    for (const char* line :
         {"limit{name=\"maxclients\"} 2500\n", "limit{name=\"command-timeout\"} 2.500\n",
          "limit{name=\"lease-days-max\"} 2592000\n", "used{name=\"maxclients\"} 8\n",
          "total{name=\"maxclients\"} 0\n", "total{name=\"keys-max\"} 3\n"})
        EXPECT_TRUE(page.contains(line)) << line;
    EXPECT_FALSE(page.contains("total{name=\"lease-days-max\"}"));
    EXPECT_FALSE(page.contains("agent-tags-max"));
}

}  // namespace
}  // namespace asterias::limits
