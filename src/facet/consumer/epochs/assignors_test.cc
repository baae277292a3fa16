#include "facet/consumer/epochs/assignors.h"

#include <numeric>

#include <gtest/gtest.h>

#include "base/prng.h"

namespace asterias::consumer::epochs::assignors_test {
namespace {

// The ID of each topic is its index. All members subscribe to all topics.
Demand equal_demand(const std::vector<int32_t>& sizes, size_t members) {
    Demand demand;
    for (const int32_t size : sizes)
        demand.topics.push_back({"", demand.topics.size(), size});
    auto& all = demand.subscriptions.emplace_back(sizes.size());
    std::iota(all.begin(), all.end(), 0);
    demand.members.resize(members);
    return demand;
}

bool subscribes(const Demand& demand, size_t member, uint64_t topic) {
    return std::ranges::binary_search(demand.subscriptions[demand.members[member].subscription],
                                      topic);
}

// Assigns, checks that each subscribed partition has one member, and returns how many have left a
// member. The result becomes the previous assignment.
size_t reassign(Demand& demand, Assignor assignor = Assignor::Uniform) {
    const std::vector<Partitions> shares = assign_partitions(assignor, demand);
    Partitions given, wanted;
    size_t moved = 0;
    for (size_t member = 0; member < shares.size(); ++member) {
        for (const TopicPartition& partition : shares[member])
            EXPECT_TRUE(subscribes(demand, member, given.emplace_back(partition).topic_id));
        moved += without(demand.members[member].previous, shares[member]).size();
        demand.members[member].previous = shares[member];
    }
    for (const Topic& topic : demand.topics) {
        bool is_wanted = false;
        for (size_t member = 0; member < shares.size() && !is_wanted; ++member)
            is_wanted = subscribes(demand, member, topic.id);
        for (int32_t index = 0; is_wanted && index < topic.partitions; ++index)
            wanted.push_back({topic.id, index});
    }
    std::sort(given.begin(), given.end());
    EXPECT_TRUE(given == wanted);
    return moved;
}

bool is_balanced(const Demand& demand) {
    for (const Demand::Subscriber& donor : demand.members)
        for (size_t other = 0; other < demand.members.size(); ++other)
            if (donor.previous.size() > demand.members[other].previous.size() + 1)
                for (const TopicPartition& partition : donor.previous)
                    if (subscribes(demand, other, partition.topic_id)) return false;
    return true;
}

TEST(Assignors, UniformMovesOnlyWhatANewMemberReceives) {
    Demand demand = equal_demand({5, 15, 1}, 1);
    reassign(demand);
    for (size_t members = 2; members < 25; ++members) {
        demand.members.emplace_back();
        EXPECT_EQ(reassign(demand), 21 / members);
        EXPECT_TRUE(is_balanced(demand));
    }
    while (demand.members.size() > 1) {
        demand.members.erase(demand.members.begin());
        EXPECT_EQ(reassign(demand), 0u);
        EXPECT_TRUE(is_balanced(demand));
    }
}

TEST(Assignors, UniformGivesANewMemberSomeOfEachTopic) {
    Demand demand = equal_demand({2, 2}, 1);
    reassign(demand);
    demand.members.emplace_back();
    reassign(demand);
    EXPECT_TRUE(demand.members[1].previous == (Partitions{{0, 1}, {1, 1}}));
}

TEST(Assignors, UniformIsBalancedAndStickyWithDifferentSubscriptions) {
    Prng prng(1);
    for (int trial = 0; trial < 100; ++trial) {
        Demand demand = equal_demand({1, 3, 7, 12, 20}, 8);
        demand.subscriptions.resize(5);
        for (int change = 0; change < 5; ++change) {
            auto& subscription = demand.subscriptions[prng.below(5)];
            subscription = {prng.below(5), prng.below(5), prng.below(5)};
            make_set(subscription);
            for (int i = 0; i < 3; ++i)
                demand.members[prng.below(8)].subscription = prng.below(5);
            demand.topics[prng.below(5)].partitions = static_cast<int32_t>(prng.below(20));
            reassign(demand, prng.chance(0.3) ? Assignor::Range : Assignor::Uniform);
            reassign(demand);
            ASSERT_TRUE(is_balanced(demand)) << trial;
            ASSERT_EQ(reassign(demand), 0u) << trial;
        }
    }
}

TEST(Assignors, RangeGivesAMemberTheSameIndexesOfEqualTopics) {
    Demand demand = equal_demand({3, 3, 1}, 2);
    reassign(demand, Assignor::Range);
    EXPECT_TRUE(demand.members[0].previous == (Partitions{{0, 0}, {0, 1}, {1, 0}, {1, 1}, {2, 0}}));
    EXPECT_TRUE(demand.members[1].previous == (Partitions{{0, 2}, {1, 2}}));
}

TEST(Assignors, AThousandMembersShareTenThousandTopics) {
    Demand demand = equal_demand(std::vector(10'000, 1), 999);
    reassign(demand);
    demand.members.emplace_back();
    EXPECT_EQ(reassign(demand), 10u);
    for (const Demand::Subscriber& member : demand.members)
        ASSERT_EQ(member.previous.size(), 10u);
}

}  // namespace
}  // namespace asterias::consumer::epochs::assignors_test
