#include <gtest/gtest.h>

#include "service/node/shard/node_shard.h"

namespace asterias::node::floods_test {
namespace {

TEST(Floods, AreTheGroupsThatHaveSentMuchInAShortTime) {
    Floods floods;
    Instant now;
    for (int period = 0; period < 5; ++period)
        EXPECT_FALSE(floods.add(GroupId(1), Floods::kBytes / 2, now += Floods::kPeriod));
    EXPECT_TRUE(floods.add(GroupId(1), Floods::kBytes / 2, now));
    EXPECT_FALSE(floods.add(GroupId(2), 100, now));
    EXPECT_TRUE(floods.add(GroupId(1), 0, now + Floods::kHold / 2));
    EXPECT_FALSE(floods.add(GroupId(1), 0, now + Floods::kHold));
}

}  // namespace
}  // namespace asterias::node::floods_test
