#include <gtest/gtest.h>

#include "sim/world/topics/history.h"

namespace asterias::sim {
namespace {

TEST(Ownership, OnlyRequestsSentAfterTheHandoverMustFail) {
    Ownership ownership;
    const size_t first = ownership.grant("a", 0, ownership.tick());
    const Ownership::Tick before = ownership.tick();
    ownership.grant("b", 0, ownership.tick());
    EXPECT_FALSE(ownership.heartbeat(first, before));
    EXPECT_FALSE(ownership.commit(first, before));
    EXPECT_EQ(ownership.heartbeat(first, ownership.tick()),
              "member a still owns partition 0 after another member has received it");
    ownership.release(first);
    EXPECT_TRUE(ownership.commit(first, ownership.tick()));
}

TEST(Ownership, ALateAnswerSupersedesNoNewerClaim) {
    Ownership ownership;
    const Ownership::Tick early = ownership.tick();
    const size_t current = ownership.grant("b", 0, ownership.tick());
    ownership.grant("a", 0, early);
    EXPECT_FALSE(ownership.heartbeat(current, ownership.tick()));
}

TEST(Ownership, AnOwnerHoldsItsClaimAndHasSentAHeartbeat) {
    Ownership ownership;
    const size_t claim = ownership.grant("a", 0, ownership.tick());
    const Ownership::Tick calm = ownership.tick();
    EXPECT_FALSE(ownership.is_owned_since(0, calm));
    EXPECT_FALSE(ownership.heartbeat(claim, ownership.tick()));
    EXPECT_TRUE(ownership.is_owned_since(0, calm));
    ownership.release(claim);
    EXPECT_FALSE(ownership.is_owned_since(0, calm));
}

}  // namespace
}  // namespace asterias::sim
