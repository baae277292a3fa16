// Which groups are lost, which replica continues them, and who may enter the new incarnation.
#include "core/recovery/plan.h"

#include <gtest/gtest.h>

namespace asterias::recovery {
namespace {

using catalogue::Catalogue;
using Kind = Fate::Kind;

constexpr GroupId kData{2};

Catalogue cluster_of(uint64_t nodes) {
    Catalogue c;
    c.level = kv::kNewestLevel;
    c.next = KeyspaceId(2);
    c.keyspaces.push_back({.id = KeyspaceId(1), .name = "default", .members = {{NodeId(1)}}});
    c.keyspaces[0].pinned = true;
    for (uint64_t n = 1; n <= nodes; ++n)
        c.nodes.push_back({NodeId(n), 100 + n});
    c.next_node = NodeId(nodes + 1);
    return c;
}

std::vector<raft::Member> members(std::initializer_list<uint64_t> nodes) {
    std::vector<raft::Member> all;
    for (const uint64_t n : nodes)
        all.push_back({ReplicaId(n), NodeId(n)});
    return all;
}

// A node with a replica of both groups. The second copy is that of kData.
Holdings survivor(uint64_t node, std::initializer_list<uint64_t> voters, uint64_t last = 10,
                  uint64_t term = 1) {
    Holdings holdings{.cluster = ClusterId(7), .node = NodeId(node), .nonce = 100 + node};
    for (const GroupId group : {kSystemGroup, kData}) {
        Copy copy{group,          ReplicaId(node), Term(term), LogIndex(1),
                  LogIndex(last), LogIndex(5),     Term(term)};
        copy.membership.voters = members(voters);
        copy.membership.last_replica = ReplicaId(9);
        copy.campaigns = true;
        holdings.copies.push_back(copy);
        holdings.highest[group] = ReplicaId(node);
    }
    return holdings;
}

Plan plan_of(uint64_t nodes, const std::vector<Holdings>& survivors) {
    return make_plan(cluster_of(nodes), survivors).value();
}

TEST(RecoveryPlan, AMajorityNeedsNoRecovery) {
    const Plan plan = plan_of(3, {survivor(1, {1, 2, 3}, 9), survivor(3, {1, 2, 3})});
    EXPECT_FALSE(plan.is_needed());
    EXPECT_EQ(plan.lost, std::vector{NodeId(2)});
}

TEST(RecoveryPlan, TheLastTermCountsBeforeTheLengthOfALog) {
    const Plan plan =
        plan_of(5, {survivor(2, {1, 2, 3, 4, 5}, 90, 1), survivor(4, {1, 2, 3, 4, 5}, 20, 2)});
    EXPECT_EQ(plan.fates[1].kind, Kind::Recover);
    EXPECT_EQ(plan.fates[1].node, NodeId(4));
    EXPECT_EQ(plan.fates[1].unconfirmed, 15u);
    EXPECT_FALSE(plan.fates[1].loses_nothing);
}

TEST(RecoveryPlan, EveryCounterJumpsAndTheLostNodesGo) {
    Holdings holder = survivor(3, {1, 2, 3}, 2 * kIndexJump - 1);
    holder.highest[kData] = ReplicaId(700);
    const Catalogue next = plan_of(3, {holder}).next;
    const Seed seed = record_of(next).seeds.at(1);
    EXPECT_GT(seed.index.value, 3 * kIndexJump - 1);
    EXPECT_GT(seed.term.value, kTermJump);
    EXPECT_EQ(seed.last_replica, ReplicaId(700));
    EXPECT_GT(next.generation, kGenerationJump);
    EXPECT_GT(next.next.value, kKeyspaceJump);
    EXPECT_TRUE(next.has_removed(NodeId(1)) && next.has_removed(NodeId(2)));
    EXPECT_FALSE(next.keyspaces[0].pinned);
    EXPECT_EQ(catalogue::decode_catalogue(encode(next)).value(), next);
}

TEST(RecoveryPlan, ASecondRecoveryJumpsOverTheFirstEvenIfItsSeedIsLost) {
    const Catalogue first =
        plan_of(5, {survivor(1, {1, 2, 3, 4, 5}, 20), survivor(2, {1, 2, 3, 4, 5})}).next;
    const Catalogue second = make_plan(first, {survivor(2, {1, 2, 3, 4, 5})}).value().next;
    EXPECT_GT(record_of(second).seeds[1].index.value,
              record_of(first).seeds[1].index.value + kIndexJump);
    EXPECT_TRUE(record_of(second).has_left(record_of(first).incarnation()));
}

TEST(RecoveryPlan, HalfOfTheVotersHaveEveryAcknowledgedWrite) {
    EXPECT_TRUE(plan_of(2, {survivor(1, {1, 2})}).fates[1].loses_nothing);
    EXPECT_FALSE(plan_of(3, {survivor(1, {1, 2, 3})}).fates[1].loses_nothing);
}

TEST(RecoveryPlan, AJointMembershipNeedsBothMajorities) {
    std::vector<Holdings> both{survivor(1, {1, 2, 3}), survivor(2, {1, 2, 3})};
    both[0].copies[1].membership.outgoing = members({1, 4, 5});
    both[0].copies[1].last = LogIndex(11);
    const Plan plan = plan_of(5, both);
    EXPECT_EQ(plan.fates[0].kind, Kind::Keep);
    EXPECT_EQ(plan.fates[1].kind, Kind::Recover);
    EXPECT_EQ(plan.fates[1].node, NodeId(1));
    EXPECT_EQ(plan.next.next, KeyspaceId(2));
}

TEST(RecoveryPlan, AStoppedReplicaCountsAsAVoterButIsNoSeed) {
    std::vector<Holdings> both{survivor(1, {1, 2, 3}, 30), survivor(2, {1, 2, 3})};
    both[0].copies[1].stopped = true;
    EXPECT_FALSE(plan_of(3, both).is_needed());
    for (Holdings& holder : both)
        holder.copies[1].membership.voters = members({1, 2, 3, 4, 5});
    const Fate fate = plan_of(5, both).fates[1];
    EXPECT_EQ(fate.node, NodeId(2));
    EXPECT_EQ(fate.missing, 20u);
}

TEST(RecoveryPlan, AWitnessAloneLeavesAnEmptyGroupUnderANewNumber) {
    Holdings holder = survivor(3, {1, 2, 3});
    holder.copies[1].witness = true;
    holder.life = 2;
    const Plan plan = plan_of(3, {holder});
    EXPECT_EQ(plan.fates[1].kind, Kind::Empty);
    const Seed seed = record_of(plan.next).seeds[1];
    EXPECT_GT(seed.replica, ReplicaId(9));
    EXPECT_EQ(raft::life_of(seed.replica), 2u);
}

TEST(RecoveryPlan, AChangeInTheEndOfTheLogOfSystemIsKept) {
    Catalogue logged = cluster_of(3);
    logged.generation = 2;
    logged.settings["balance"] = "off";
    Holdings holder = survivor(3, {1, 2, 3});
    holder.copies[0].catalogue = encode(logged);
    EXPECT_EQ(plan_of(3, {holder}).next.settings, logged.settings);
    EXPECT_EQ(decode_holdings(encode(holder)).value(), holder);
}

TEST(RecoveryPlan, AWholeVoterComesBeforeADamagedOneWithALongerLog) {
    std::vector<Holdings> both{survivor(1, {1, 2, 3, 4, 5}, 11), survivor(2, {1, 2, 3, 4, 5})};
    both[0].copies[1].damaged = true;
    const Fate fate = plan_of(5, both).fates[1];
    EXPECT_EQ(fate.node, NodeId(2));
    EXPECT_EQ(fate.missing, 1u);
    EXPECT_EQ(fate.damaged, std::vector{NodeId(1)});
    // A learner may have only the beginning of the log.
    both[1].copies[1].membership.voters = members({1, 3, 4, 5, 6});
    EXPECT_EQ(plan_of(5, both).fates[1].node, NodeId(1));
}

using catalogue::Boundary;
using catalogue::State;

// The catalogue after node 3 alone has recovered `default` and the keyspace `cart`.
Catalogue with_cart(State state, Boundary of_default, Boundary of_cart,
                    GroupId last_founding = kData) {
    Catalogue known = cluster_of(3);
    known.keyspaces.push_back(
        {.id = KeyspaceId(2), .name = "cart", .state = state, .members = {{NodeId(1)}}});
    known.next = KeyspaceId(3);
    Holdings holder = survivor(3, {1, 2, 3});
    holder.copies.push_back(holder.copies[1]);
    holder.copies[1].boundary = std::move(of_default);
    holder.copies[2].group = GroupId(3);
    holder.copies[2].boundary = std::move(of_cart);
    EXPECT_EQ(decode_holdings(encode(holder)).value(), holder);
    const Catalogue next = make_plan(known, {holder}, last_founding).value().next;
    EXPECT_EQ(catalogue::decode_catalogue(encode(next)).value(), next);
    return next;
}

TEST(RecoveryPlan, AKeyspaceReturnsToTheStepThatItsGroupsHaveMissed) {
    const Boundary fenced{5, 4, false, {"cart"}}, open{6, 0, false, {}}, closed{5, 0, true, {}};
    const struct {
        State before;
        Boundary of_default, of_cart;
        State after;
    } rows[] = {{State::Serving, {}, open, State::Clearing},
                {State::Serving, fenced, open, State::Clearing},
                {State::Serving, fenced, closed, State::Copying},
                {State::Serving, {}, {}, State::Copying},
                {State::Opening, fenced, closed, State::Copying},
                {State::Copying, fenced, open, State::Opening},
                {State::Copying, fenced, closed, State::Copying},
                {State::Copying, {}, closed, State::Lifting},
                {State::Closing, fenced, closed, State::Closing}};
    for (const auto& row : rows)
        EXPECT_EQ(with_cart(row.before, row.of_default, row.of_cart).keyspaces[1].state, row.after)
            << &row - rows;
    EXPECT_TRUE(with_cart(State::Serving, {}, {}, GroupId(3)).unsettled().empty());
    EXPECT_EQ(with_cart(State::Serving, {}, closed, GroupId(3)).keyspaces[1].state, State::Opening);
}

TEST(RecoveryPlan, AFenceWithoutAKeyspaceIsLifted) {
    const Catalogue next =
        with_cart(State::Serving, {5, 4, false, {"cart", "old"}, {}, {"new"}}, {6, 0, false, {}});
    ASSERT_EQ(next.keyspaces.size(), 4u);
    EXPECT_EQ(next.find("old")->state, State::Lifting);
    EXPECT_EQ(next.find("new")->state, State::Lifting);
}

TEST(RecoveryRecord, OnlyASurvivorEntersTheNewIncarnationAndNobodyLeavesIt) {
    const Catalogue old = cluster_of(3);
    const Catalogue ours = plan_of(3, {survivor(3, {1, 2, 3})}).next;
    const Catalogue theirs = plan_of(3, {survivor(1, {1, 2, 3})}).next;
    EXPECT_EQ(ours, plan_of(3, {survivor(3, {1, 2, 3})}).next);
    EXPECT_EQ(judge(old, ours, {NodeId(3), 103}), Verdict::Adopt);
    EXPECT_EQ(judge(old, ours, {NodeId(3), 999}), Verdict::LeftOut);
    EXPECT_EQ(judge(old, ours, {NodeId(1), 101}), Verdict::LeftOut);
    EXPECT_EQ(judge(ours, ours, {NodeId(4), 104}), Verdict::Adopt);
    EXPECT_EQ(judge(ours, old, {NodeId(3), 103}), Verdict::Ignore);
    EXPECT_EQ(judge(ours, theirs, {NodeId(3), 103}), Verdict::Ignore);
}

}  // namespace
}  // namespace asterias::recovery
