#include <gtest/gtest.h>

#include "edge/amqp/groups/dispatcher.h"

namespace asterias::edge_amqp {
namespace {

TEST(Settled, TheOldestClaimMovesOnlyOverSettledOnes) {
    std::array<uint64_t, 5> firsts{1, 3, 5, 7, 9};
    do {
        Settled settled;
        std::set<uint64_t> open{1, 3, 5, 7, 9, 11};
        for (const uint64_t first : firsts) {
            settled.add(first, 2);
            open.erase(first);
            ASSERT_EQ(settled.oldest(), *open.begin());
        }
    } while (std::ranges::next_permutation(firsts).found);
}

TEST(SharedPrefetch, GroupsThatHadToWaitTakeTurns) {
    SharedPrefetch prefetch;
    prefetch.set_limit(1);
    ASSERT_TRUE(prefetch.admits(1));
    prefetch.add(claim_in(1, 1));
    EXPECT_FALSE(prefetch.admits(2));
    EXPECT_TRUE(prefetch.is_waiting(2));
    prefetch.remove(claim_in(2, 1), 1);
    EXPECT_FALSE(prefetch.next());
    prefetch.remove(claim_in(1, 1), 1);
    EXPECT_FALSE(prefetch.admits(1));
    EXPECT_TRUE(prefetch.admits(2));
    prefetch.end_turn(2);
    EXPECT_EQ(prefetch.next(), 1U);
}

}  // namespace
}  // namespace asterias::edge_amqp
