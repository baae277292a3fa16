// A leader whose heartbeats arrive, and whose entries do not (rule 49).
#include <gtest/gtest.h>

#include "core/raft/core.h"
#include "core/raft/testing/cluster.h"

namespace asterias::raft::testing::delivery_test {
namespace {

constexpr Duration kPatience = seconds(2);

// Replica 1 leads. Its entries are lost on their way to the replicas in `blocked`.
struct RaftRule49 : ::testing::Test {
    RaftRule49() {
        cluster.start_all();
        cluster.elect_first();
    }
    void run(Duration time) {
        for (; time > Duration(); time -= milliseconds(20)) {
            for (const ReplicaId id : cluster.ids())
                cluster.pass(id, milliseconds(20));
            while (!cluster.bag.empty()) {
                const Message& next = cluster.bag.front();
                if (next.from == k1 && std::ranges::count(blocked, next.to) > 0 &&
                    std::holds_alternative<AppendRequest>(next.body))
                    cluster.bag.erase(cluster.bag.begin());
                else
                    cluster.deliver(0);
            }
        }
    }
    void break_connections() {
        for (const uint64_t node : {2, 3})
            cluster.feed(k1, PeerDisconnected{NodeId(node)});
    }
    bool has_kept_its_lead() { return cluster.ready_leader() == k1 && cluster.leaders.size() == 1; }

    Cluster cluster{3, 1, [](Config& config) { config.delivery_patience = kPatience; }};
    std::vector<ReplicaId> blocked{k2, k3};
};

TEST_F(RaftRule49, TheOthersElectALeaderAndCommit) {
    cluster.propose(k1, "lost");
    break_connections();
    run(kPatience - milliseconds(100));
    EXPECT_TRUE(has_kept_its_lead());
    EXPECT_GT(cluster.core(k1).status().commit_wait, seconds(1));
    run(seconds(1));
    const ReplicaId heir = cluster.ready_leader();
    ASSERT_TRUE(heir == k2 || heir == k3);
    const auto accepted = std::get<Accepted>(cluster.propose(heir, "next"));
    run(seconds(10));
    EXPECT_EQ(cluster.core(k1).commit(), accepted.index);
    EXPECT_EQ(cluster.ready_leader(), heir);
    EXPECT_TRUE(cluster.core(k1).status().since_blocked_lead);
    EXPECT_TRUE(cluster.violations.empty());
}

TEST_F(RaftRule49, ItsLongerLogDoesNotWinAgainIfItsOfferIsLost) {
    cluster.propose(k1, "lost");
    break_connections();
    run(kPatience - milliseconds(20));
    cluster.pass(k1, milliseconds(40));
    ASSERT_EQ(cluster.core(k1).role(), Role::Follower);
    cluster.bag.clear();
    // The timers of the others are late, so replica 1 would be the first to ask.
    cluster.pass(k1, seconds(1));
    EXPECT_EQ(cluster.core(k1).role(), Role::Follower);
    run(seconds(3));
    EXPECT_TRUE(cluster.ready_leader() == k2 || cluster.ready_leader() == k3);
}

TEST_F(RaftRule49, OneBlockedFollowerIsNamedAndGetsNoLead) {
    blocked = {k3};
    cluster.propose(k1, "x");
    break_connections();
    run(seconds(20));
    EXPECT_TRUE(has_kept_its_lead());
    const Status status = cluster.core(k1).status();
    EXPECT_FALSE(status.peers[0].is_blocked);
    EXPECT_TRUE(status.peers[1].is_blocked);
    EXPECT_TRUE(std::holds_alternative<Refused>(cluster.transfer(k1, NodeId(3))));
}

TEST_F(RaftRule49, EntriesMayTakeAnyTimeWhileTheirConnectionsLast) {
    break_connections();  // when nothing is on its way
    cluster.propose(k1, "slow");
    run(seconds(60));
    EXPECT_TRUE(has_kept_its_lead());
}

TEST_F(RaftRule49, ALargeEntryHasTimeToBeSentAgainOnce) {
    cluster.propose(k1, std::string(size_t{4} << 20, 'x'));
    break_connections();
    run(seconds(30));
    EXPECT_TRUE(has_kept_its_lead());
    break_connections();
    run(seconds(1));
    EXPECT_FALSE(has_kept_its_lead());
}

TEST_F(RaftRule49, AnyProgressOutweighsBrokenConnections) {
    for (int round = 0; round < 10; ++round) {
        blocked = {k2, k3};
        cluster.propose(k1, "x");
        break_connections();
        run(kPatience / 2);
        blocked.clear();
        run(milliseconds(400));
    }
    EXPECT_TRUE(has_kept_its_lead());
}

TEST_F(RaftRule49, FollowersWithFullDisksAreNoBetterLeaders) {
    for (const ReplicaId id : blocked)
        cluster.feed(id, Stalled{true});
    cluster.propose(k1, "x");
    break_connections();
    run(seconds(20));
    EXPECT_TRUE(has_kept_its_lead());
    EXPECT_EQ(cluster.core(k1).status().commit_wait, Duration());
}

TEST_F(RaftRule49, AFollowerThatWaitsForItsSnapshotIsNotBlocked) {
    blocked = {k3};
    for (const char* payload : {"a", "b"})
        cluster.propose(k1, payload);
    run(milliseconds(200));
    cluster.flush(k1);
    ASSERT_TRUE(cluster.compact(k1, cluster.core(k1).commit()));
    blocked = {k2};
    cluster.propose(k1, "c");
    run(seconds(1));
    ASSERT_TRUE(cluster.core(k1).status().peers[1].needs_snapshot);
    break_connections();
    run(seconds(20));
    EXPECT_TRUE(has_kept_its_lead());
}

}  // namespace
}  // namespace asterias::raft::testing::delivery_test
