#include "core/survival/survival.h"

#include <bit>

#include <gtest/gtest.h>

#include "base/prng.h"
#include "core/survival/groups.h"

namespace asterias::survival {
namespace {

using Nodes = std::vector<NodeId>;
using Pair = std::pair<int64_t, int64_t>;
constexpr NodeId kN1(1), kN2(2), kN3(3), kN4(4), kN5(5);

// Each character is the zone of a node.
Picture cluster_in(std::string_view zones) {
    Picture picture;
    for (size_t i = 0; i < zones.size(); ++i) {
        picture.nodes[NodeId(i + 1)].zone = zones[i] == '-' ? "" : std::string(1, zones[i]);
        picture.answering.insert(NodeId(i + 1));
    }
    return picture;
}

Spread files_on(Nodes holders) { return {"large files", std::move(holders), 2, 1}; }

// Node 1 leads, and all replicas have caught up.
struct Raft {
    explicit Raft(uint32_t voters) : group{"keyspace orders", voters, false, {}, LogIndex(9)} {
        for (uint64_t i = 1; i <= voters; ++i) {
            on[NodeId(i)] = {.replica = ReplicaId(i), .last_term = Term(2), .durable = LogIndex(9)};
            on[kN1].voters.push_back({NodeId(i), ReplicaId(i)});
        }
        on[kN1].leads_in = Term(2);
    }
    Replicas replicas() const {
        Replicas all;
        for (const auto& [node, replica] : on)
            all[node] = &replica;
        return all;
    }
    Picture picture(std::string_view zones = "-----") const {
        Picture made = cluster_in(zones);
        made.spreads = {holding_of(group, replicas()).spread};
        return made;
    }
    Pair margins() const {
        const admin::Survival survival = judge(picture());
        return {survival.without_loss.nodes->failures, survival.without_outage.nodes->failures};
    }
    std::string obstacle(NodeId node, bool is_replaced = false) const {
        return obstacle_to_removal(group, replicas(), node, is_replaced);
    }

    Group group;
    std::map<NodeId, Replica> on;
};

TEST(Survival, ASoundGroupKeepsThePromiseOfItsSize) {
    const Pair expected[] = {{0, 0}, {1, 0}, {1, 1}, {2, 1}, {2, 2}};
    for (uint32_t voters = 1; voters <= 5; ++voters) {
        EXPECT_EQ(Raft(voters).margins(), expected[voters - 1]) << voters;
        EXPECT_TRUE(judge(Raft(voters).picture()).as_promised) << voters;
    }
    EXPECT_EQ(judge(Raft(3).picture("abc")).summary,
              "Further failures without loss or outage: 1 disk or node, 1 zone (limited by "
              "keyspace orders).");
}

TEST(Survival, AReplicaCountsOnlyIfItIsSoundAndHasCaughtUp) {
    const std::pair<const char*, void (*)(Raft&)> faults[] = {
        {"does not answer", [](Raft& r) { r.on.erase(kN3); }},
        {"is stopped", [](Raft& r) { r.on[kN3].is_stopped = true; }},
        {"is damaged or lacks values", [](Raft& r) { r.on[kN3].is_damaged = true; }},
        {"is not built yet", [](Raft& r) { r.on[kN3].replica = ReplicaId(7); }},
        {"does not reach its leader", [](Raft& r) { r.on[kN1].voters[2].is_heard = false; }},
        {"has not caught up", [](Raft& r) { r.on[kN3].durable = LogIndex(8); }},
        {"has not caught up", [](Raft& r) { r.on[kN3].last_term = Term(1); }}};
    for (const auto& [lack, cause] : faults) {
        Raft raft(3);
        cause(raft);
        EXPECT_EQ(raft.margins(), Pair(1, 0)) << lack;
        const admin::Survival survival = judge(raft.picture());
        EXPECT_FALSE(survival.as_promised);
        EXPECT_TRUE(survival.reduced.at(0).ends_with(std::string("node 3 ") + lack)) << lack;
        EXPECT_FALSE(may_stop(raft.picture(), {{kN2}}).may_stop) << lack;
        EXPECT_TRUE(may_stop(raft.picture(), {{kN3}}).may_stop) << lack;
    }
}

TEST(Survival, ALeaderWhoseDiskLagsDoesNotCount) {
    Raft raft(3);
    raft.on[kN1].durable = LogIndex(8);
    EXPECT_FALSE(may_stop(raft.picture(), {{kN2}}).may_stop);
}

TEST(Survival, AWitnessVotesAndHoldsNoData) {
    Raft raft(3);
    raft.group.wanted = 2;
    raft.on[kN1].voters[2].is_witness = true;
    EXPECT_EQ(raft.margins(), Pair(1, 1));
    EXPECT_TRUE(judge(raft.picture()).as_promised);
    raft.on.erase(kN2);
    EXPECT_EQ(raft.margins(), Pair(0, 0));
}

TEST(Survival, AChangeOfVotersNeedsBothMajorities) {
    Raft raft(3);
    raft.on[kN1].outgoing = {{kN1, ReplicaId(1)}, {kN2, ReplicaId(2)}, {kN4, ReplicaId(4)}};
    EXPECT_FALSE(may_stop(raft.picture(), {{kN2}}).may_stop);
    EXPECT_TRUE(may_stop(raft.picture(), {{kN3}}).may_stop);
}

TEST(Survival, TheModeSyncTradesServiceForData) {
    Raft raft(3);
    raft.group.waits_for_all = true;
    EXPECT_EQ(raft.margins(), Pair(2, 0));
    EXPECT_TRUE(judge(raft.picture()).as_promised);
    raft.group.excused = {kN3};
    EXPECT_EQ(raft.margins(), Pair(1, 0));
    EXPECT_TRUE(may_stop(raft.picture(), {{kN3}}).may_stop);
}

TEST(Survival, TheLatestWritesMayLieOnlyInTheZoneOfAMajority) {
    EXPECT_EQ(judge(Raft(3).picture("aab")).without_loss.zones->failures, 0);
    EXPECT_EQ(judge(Raft(5).picture("aabbc")).without_loss.zones->failures, 1);
    EXPECT_FALSE(judge(Raft(3).picture()).without_loss.zones);
}

TEST(Survival, TwoRegionsMayHaveZonesOfTheSameName) {
    Picture picture = Raft(3).picture("aaa");
    picture.nodes[kN1].region = "eu";
    picture.nodes[kN2].region = "us";
    picture.nodes[kN3].region = "asia";
    EXPECT_EQ(judge(picture).without_outage.zones->failures, 1);
    EXPECT_EQ(judge(picture).without_outage.regions->failures, 1);
}

TEST(Survival, UnknownIsNeverGood) {
    Picture picture = Raft(3).picture();
    picture.add({.unknown = "the fragments are being counted"});
    const admin::Survival survival = judge(picture);
    EXPECT_FALSE(survival.known || survival.as_promised || survival.without_loss.nodes);
    EXPECT_TRUE(survival.summary.ends_with(": the fragments are being counted."));
    EXPECT_FALSE(may_stop(picture, {{kN5}, false, true}).may_stop);
    EXPECT_EQ(doubt_about(picture), "the fragments are being counted");
}

TEST(Survival, OtherDataMustSurviveTheZoneThatTheKeyspacesSurvive) {
    Picture picture = Raft(3).picture("abca");
    picture.add({{files_on({kN1, kN2, kN3})}});
    EXPECT_TRUE(judge(picture).as_promised);
    picture.add({{files_on({kN1, kN2, kN4})}});
    EXPECT_EQ(judge(picture).reduced,
              std::vector<std::string>{"the failure of one zone can cause a loss of large files, "
                                       "although the keyspaces survive it"});
    EXPECT_EQ(judge(picture).without_loss.zones->limited_by, "large files");
    picture.nodes[kN2].zone = "a";
    EXPECT_TRUE(judge(picture).as_promised);
}

TEST(Survival, AHolderThatDoesNotAnswerIsLeftOut) {
    Picture picture = cluster_in("---");
    picture.answering = {kN1};
    picture.add({{files_on({kN1, kN2, kN3})}});
    EXPECT_EQ(judge(picture).without_loss.disks->failures, -1);
    EXPECT_EQ(doubt_about(picture), "too few sound copies of large files answer");
    EXPECT_FALSE(may_stop(picture, {{kN3}, false, true}).may_stop);
}

TEST(Survival, OnlyAnOutageThatWaitingCannotAvoidCanBeAllowed) {
    const admin::StopVerdict refused = may_stop(Raft(2).picture(), {{kN1}});
    EXPECT_FALSE(refused.may_stop || refused.waiting_helps);
    const admin::StopVerdict allowed = may_stop(Raft(2).picture(), {{kN1}, false, true});
    EXPECT_TRUE(allowed.may_stop);
    EXPECT_EQ(allowed.outages, std::vector<std::string>{"keyspace orders"});
    const admin::StopVerdict two = may_stop(Raft(3).picture(), {{kN1, kN2}, false, true});
    EXPECT_TRUE(!two.may_stop && two.waiting_helps);
}

TEST(Survival, AFurtherDiskConcernsOnlyTheDataOnSuchDisks) {
    Picture picture = Raft(1).picture();
    picture.spreads[0].uses_further_disks = false;
    picture.add({{files_on({kN1, kN2, kN3})}});
    EXPECT_TRUE(may_stop(picture, {{kN1}, true}).may_stop);
    picture.add({{files_on({kN1, kN2})}});
    EXPECT_FALSE(may_stop(picture, {{kN1}, true}).may_stop);
}

TEST(Survival, OnlyAMinorityOfTheNodesWaitsForItsShare) {
    Picture picture = cluster_in("---");
    picture.spreads = {{.what = "keyspace cart", .behind = {kN3}}};
    EXPECT_EQ(lack_on(picture, kN3), "this node does not have its share of keyspace cart yet");
    EXPECT_EQ(lack_on(picture, kN2), "");
    picture.spreads.push_back({.what = "large files", .behind = {kN2}});
    EXPECT_EQ(lack_on(picture, kN3), "");
}

TEST(Survival, AGroupGivesUpNoReplicaThatStandsInForAnUnsoundOne) {
    Raft raft(4);
    raft.group.wanted = 3;
    EXPECT_EQ(raft.obstacle(kN2), "");
    raft.on[kN4].is_damaged = true;
    EXPECT_TRUE(raft.obstacle(kN2).starts_with("only 2 of 3 replicas"));
    EXPECT_EQ(raft.obstacle(kN2, true), "");
    EXPECT_EQ(raft.obstacle(kN4), "");
    // The new replica would be a copy of the leader.
    raft.on[kN1].is_damaged = raft.on[kN3].is_damaged = true;
    EXPECT_TRUE(raft.obstacle(kN2, true).starts_with("no other replica is sound"));
}

TEST(Survival, AMarginIsThatOfTheWorstChoiceOfZones) {
    Prng prng(1);
    for (int round = 0; round < 500; ++round) {
        std::string zones;
        Spread spread{.what = "data", .needed = static_cast<uint32_t>(prng.between(1, 5))};
        for (uint64_t node = 1; node <= 9; ++node) {
            zones += static_cast<char>('a' + prng.below(5));
            if (prng.below(3) > 0) spread.holders.emplace_back(node);
        }
        int fewest_fatal = 5;
        for (unsigned failed = 0; failed < 32; ++failed) {
            const auto left = std::ranges::count_if(spread.holders, [&](NodeId node) {
                return (failed >> (zones[node.value - 1] - 'a') & 1) == 0;
            });
            if (left < spread.needed) fewest_fatal = std::min(fewest_fatal, std::popcount(failed));
        }
        Picture picture = cluster_in(zones);
        picture.spreads = {spread};
        ASSERT_EQ(judge(picture).without_loss.zones->failures, fewest_fatal - 1) << zones;
    }
}

TEST(Survival, ALeaderMustStayWhileItsFollowersCannotReachEachOther) {
    Picture picture = Raft(3).picture();
    picture.cuts = {{kN2, kN3}};
    EXPECT_FALSE(may_stop(picture, {{kN1}}).may_stop);
    EXPECT_TRUE(may_stop(picture, {{kN2}}).may_stop);
    EXPECT_EQ(judge(picture).without_outage.nodes.value().failures, 0);
    EXPECT_EQ(shortfalls(picture).size(), 1u);
    Picture five = Raft(5).picture();
    five.cuts = picture.cuts;
    EXPECT_TRUE(may_stop(five, {{kN1}}).may_stop && shortfalls(five).empty());
}

}  // namespace
}  // namespace asterias::survival
