// What is said of a node and its groups, and what is not said when all is well.
#include "service/cluster/health/findings.h"

#include <gtest/gtest.h>

#include "service/node/identity/keyspaces.h"

namespace asterias::node::findings_test {
namespace {

// A failure shows the whole text.
testing::AssertionResult says(const std::string& text, std::string_view what) {
    return testing::AssertionResult(text.contains(what)) << text;
}

struct Bench {
    Bench() {
        identity.node = NodeId(1);
        identity.founding.expected = 3;
        for (uint64_t i = 1; i <= 3; ++i)
            identity.founding.members.push_back({NodeId(i), i, {"n" + std::to_string(i), 7}, {}});
        shards.resize(1);
        for (uint64_t i = 2; i <= 3; ++i)
            shards[0].contacts[NodeId(i)] = {true, true, WallTime{1}};
        replica::Status group;
        group.group = GroupId(2);
        group.raft.role = raft::Role::Leader;
        group.raft.leader = NodeId(1);
        for (uint64_t i = 1; i <= 3; ++i)
            group.raft.membership.voters.push_back({ReplicaId(i), NodeId(i)});
        for (uint64_t i = 2; i <= 3; ++i)
            group.raft.peers.push_back({{ReplicaId(i), NodeId(i)}, {}, {}, true});
        shards[0].groups.push_back(group);
    }
    replica::Status& group() { return shards[0].groups[0]; }
    void lose(NodeId node) {
        shards[0].contacts[node] = {false, true, WallTime{1}};
        for (auto& peer : group().raft.peers)
            if (peer.member.node == node) peer.recently_heard = false;
    }
    std::string found() {
        std::string all;
        catalogue::Catalogue known = catalogue_at_birth(identity.founding);
        if (has_jobs) known.keyspaces.emplace_back().name = "@jobs";
        for (const auto& f :
             findings_of({identity, shards, known, space, now, cache, clocks, certificate}))
            all += to_json(f).text() + "\n";
        return all;
    }
    bool has_jobs = false;
    port::CacheUse cache;
    Clocks clocks;
    Certificate certificate;
    WallTime now;
    Identity identity;
    std::vector<ShardStatus> shards;
    port::Space space{uint64_t{100} << 30, uint64_t{50} << 30};
};

TEST(Findings, AHealthyNodeHasNone) { EXPECT_EQ(Bench().found(), ""); }

TEST(Findings, AWrongClockIsNamed) {
    Bench b;
    b.clocks = {milliseconds(-900), true, {}};
    EXPECT_EQ(b.found(), "");
    b.clocks.ahead = seconds(-3600);
    EXPECT_TRUE(says(b.found(),
                     "the clock of this node is 3600 s behind the other nodes: where possible, "
                     "other nodes lead its keyspaces"));
    b.clocks = {milliseconds(1500), false, {}};
    EXPECT_TRUE(says(b.found(), "is 1.5 s ahead of the other nodes, and it is unknown which"));
}

TEST(Findings, ACertificateIsNamedFromTwoWeeksBeforeItExpires) {
    constexpr int64_t kDay = 86'400'000'000;
    Bench b;
    b.certificate = {"/etc/node.crt", WallTime{1'700'000'000'000'000}};
    b.now.micros = b.certificate.expires.micros - 14 * kDay - 1;
    EXPECT_EQ(b.found(), "");
    b.now.micros += 1;
    EXPECT_TRUE(says(b.found(),
                     "\"severity\":\"warning\",\"what\":\"the certificate of the Redis port, "
                     "/etc/node.crt, expires on 2023-11-14 22:13:20 UTC"));
    EXPECT_TRUE(says(b.found(), "Replace both files, tls-cert and tls-key, then reload"));
    b.now = b.certificate.expires;
    EXPECT_TRUE(says(b.found(), "\"severity\":\"critical\""));
    EXPECT_TRUE(says(b.found(), "expired on 2023-11-14 22:13:20 UTC"));
    b.certificate = {};
    EXPECT_EQ(b.found(), "") << "without TLS there is none";
}

TEST(Findings, ACacheIsNamedOnlyWhenItIsFullAndMissesMuch) {
    Bench b;
    b.cache = {.bytes = 63 << 20, .bytes_max = 64 << 20, .hit_rate = 0.95};
    EXPECT_EQ(b.found(), "");
    b.cache.hit_rate = 0.25;
    EXPECT_TRUE(says(b.found(), "the cache of 64MiB is full, and 75 % of the latest reads"));
    EXPECT_TRUE(says(b.found(), "--cache"));
    b.cache.bytes = 32 << 20;
    EXPECT_EQ(b.found(), "") << "more memory would not be used";
}

// Else nothing would tell whoever waits for SCAN what it waits for.
TEST(Findings, AKeyspaceOnItsWayIsToldWithTheWayOutByWhoLeadsTheSystemGroup) {
    Bench b;
    auto catalogue = catalogue_at_birth(b.identity.founding);
    const auto made =
        catalogue::with(catalogue, {"cart", 3, true, {{NodeId(1)}, {NodeId(2)}, {NodeId(3)}}});
    ASSERT_TRUE(made);
    catalogue = catalogue::advanced(catalogue::advanced(*made, KeyspaceId(2)), KeyspaceId(2));
    const auto told = [&] {
        std::string all;
        for (const auto& f : findings_of({b.identity, b.shards, catalogue, b.space, WallTime{}}))
            all += to_json(f).text() + "\n";
        return all;
    };
    EXPECT_EQ(told(), "") << "it does not lead";
    b.shards[0].groups.push_back(b.group());
    b.shards[0].groups.back().group = kSystemGroup;
    EXPECT_TRUE(says(told(), "\"keyspace\":\"cart\",\"severity\":\"note\""));
    EXPECT_TRUE(says(told(), "every command on all keys"));
    EXPECT_TRUE(says(told(), "To cancel the creation, run asterias keyspace drop cart"));
}

TEST(Findings, ALeaderTellsHowManyCopiesAreLeft) {
    Bench b;
    b.lose(NodeId(3));
    EXPECT_TRUE(says(b.found(),
                     "2 of 3 replicas are up (missing: node 3); the keyspace still serves, but "
                     "stops if one more fails"));
    EXPECT_TRUE(says(b.found(), "\"keyspace\":\"default\""));
}

TEST(Findings, FewerCopiesThanAtTheFoundingAreToldAlsoWhenAllOfThemAreUp) {
    Bench b;
    auto& raft = b.group().raft;
    raft.membership.voters.pop_back();
    raft.peers.pop_back();
    EXPECT_TRUE(says(b.found(), "\"severity\":\"warning\",\"what\":\"2 of 3 replicas: both"));
    EXPECT_TRUE(says(b.found(), "asterias replica add --keyspace default --node 3"));
    raft.membership.voters.pop_back();
    raft.peers.pop_back();
    EXPECT_TRUE(says(b.found(), "\"severity\":\"critical\",\"what\":\"1 of 3 replicas: if it"));
}

TEST(Findings, WithoutALeaderItSaysWhoIsMissingForOne) {
    Bench b;
    b.group().raft.leader = {};
    b.group().raft.role = raft::Role::Follower;
    EXPECT_TRUE(says(b.found(), "enough nodes with a replica are connected"));
    b.lose(NodeId(2));
    EXPECT_TRUE(says(b.found(), "enough nodes with a replica are connected"))
        << "two of three can choose";
    b.lose(NodeId(3));
    EXPECT_TRUE(says(
        b.found(), "2 of 3 replicas are needed, and this node is not connected to node 2, node 3"));
}

TEST(Findings, ACopyThatDoesNotHearItsLeaderSaysThroughWhomItIsReached) {
    Bench b;
    b.group().raft.leader = {};
    b.group().raft.role = raft::Role::Follower;
    b.lose(NodeId(2));
    b.shards[0].leaders[GroupId(2)] = NodeId(2);
    b.shards[0].contacts[NodeId(2)].through = NodeId(3);
    EXPECT_TRUE(says(b.found(),
                     "receives nothing from its leader, node 2; clients of this node are served "
                     "through node 3"));
}

TEST(Findings, AWitnessThatDroppedWhatACopyLacksSaysOneCopy) {
    Bench b;
    b.group().raft.role = raft::Role::Follower;
    b.group().tail_dropped = true;
    EXPECT_TRUE(says(b.found(), "on one replica only, and would be lost with it: this witness"));
}

TEST(Findings, AWitnessThatLeadsSaysThatNothingIsServedAndWhomToStart) {
    Bench b;
    b.group().self = ReplicaId(1);
    b.group().raft.membership.voters[0].witness = true;
    EXPECT_TRUE(says(b.found(), "a witness leads, so nothing is served"));
    b.lose(NodeId(3));
    b.group().raft.peers[0].needs_snapshot = true;
    EXPECT_TRUE(says(b.found(), "entries that are missing on node 2"));
    EXPECT_TRUE(says(b.found(), "Start node 3."));
}

TEST(Findings, AChangeUnderWayIsToldAndALearnerThatIsNotHeardIsNoLostCopy) {
    Bench b;
    auto& raft = b.group().raft;
    raft.membership.learners = {{ReplicaId(4), NodeId(4)}};
    raft.membership.promote = ReplicaId(4);
    raft.peers.push_back({{ReplicaId(4), NodeId(4)}, {}, {}, false});
    b.group().snapshots.push_back({false, NodeId(4), LogIndex(9), uint64_t{5} << 20});
    EXPECT_TRUE(says(b.found(), "the members of this keyspace are being changed"));
    EXPECT_TRUE(says(b.found(), "snapshot is being sent to node 4, 5 MiB"));
    EXPECT_FALSE(says(b.found(), "missing"));
}

TEST(Findings, AStoppedCopySaysWhyAndNothingElseOfItsGroup) {
    Bench b;
    b.group().stopped = true;
    b.group().stopped_why = "entry 7 is damaged";
    b.group().raft.leader = {};
    EXPECT_TRUE(says(b.found(), "this replica is stopped: entry 7 is damaged"));
    EXPECT_FALSE(says(b.found(), "no leader"));
    EXPECT_TRUE(says(b.found(), "A directory is damaged"));
    EXPECT_TRUE(says(b.found(), "Keep the directory")) << "other data may count on it";
    EXPECT_FALSE(says(b.found(), "restart this node")) << "it would stop there again";
    b.group().stopped = false;
    b.group().damage = "a block";
    EXPECT_TRUE(says(b.found(), "this replica is damaged: a block"));
    b.group().stopped = true;
    EXPECT_TRUE(says(b.found(), "restart this node so that its replica takes part again"));
    auto& voters = b.group().raft.membership.voters;
    voters.clear();  // it came later, and what it had applied cannot be read
    EXPECT_TRUE(says(b.found(), "critical"));
    EXPECT_TRUE(says(b.found(), "it is unknown whether there are others"));
    EXPECT_TRUE(says(b.found(), "--salvage"));
    voters = {{ReplicaId(1), b.identity.node}};
    EXPECT_TRUE(says(b.found(), "nothing is served, because the only replica is stopped"));
    b.group().stopped = false;
    EXPECT_TRUE(says(b.found(), "the only replica is damaged: a block"));
    EXPECT_FALSE(says(b.found(), "empty directory")) << "that would be the end of it";
}

TEST(Findings, ABusyLoopIsNamedAndTheDiskIsNot) {
    Bench b;
    b.shards[0].loop = {.busy_percent = 60, .longest_turn = milliseconds(30)};
    EXPECT_EQ(b.found(), "");
    b.shards[0].loop.busy_percent = 97;
    EXPECT_TRUE(says(b.found(), "an event loop is busy, so commands wait: it worked for 97 %"));
    b.shards[0].loop = {.busy_percent = 30, .longest_turn = milliseconds(900)};
    EXPECT_TRUE(says(b.found(), "up to 900 ms"));
    EXPECT_FALSE(says(b.found(), "disk"));
}

TEST(Findings, ADiskThatIsSlowOrNearlyFullIsNamed) {
    Bench b;
    b.shards[0].journal.last_sync = milliseconds(1200);
    EXPECT_TRUE(says(b.found(), "the last sync took 1200 ms"));
    b.shards[0].journal = {};
    b.space.available = uint64_t{2500} << 20;
    EXPECT_EQ(b.found(), "");
    b.has_jobs = true;
    EXPECT_TRUE(says(b.found(), "With less than 2048 MiB, PostgreSQL"));
    b.has_jobs = false;
    b.space.available = uint64_t{200} << 20;
    EXPECT_TRUE(says(b.found(), "nearly full: 200 MiB left"));
    b.space = {};
    EXPECT_EQ(b.found(), "") << "not known";
    b.shards[0].journal.no_space = true;
    const std::string of_one_shard = b.found();
    EXPECT_TRUE(says(of_one_shard, "the disk is full"));
    b.shards.emplace_back().journal.no_space = true;
    EXPECT_EQ(b.found(), of_one_shard);
}

TEST(Findings, ASilentNodeIsNamedWithItsAddressAndSinceWhen) {
    Bench b;
    const WallTime then{1'700'000'000'000'000}, now{1'700'000'305'000'000};
    const auto member = catalogue_at_birth(b.identity.founding).nodes[2];
    const Error error{Errc::Timeout, "no answer"};
    const auto json = [&](const Contact& contact, const std::string& refused) {
        return to_json(finding_of_silent(member, error, contact, refused, now)).text();
    };
    EXPECT_TRUE(says(json({false, true, then}, ""),
                     "at n3:7: no answer; not connected since 2023-11-14 22:13:20 UTC, 5 min ago"));
    EXPECT_TRUE(says(json({true, true, then}, ""), "its event loop is busy"));
    EXPECT_TRUE(
        says(json({false, false, then}, ""), "not seen since the node that you asked started"));
    EXPECT_FALSE(says(json({true, true, then}, ""), "since"));
    EXPECT_TRUE(says(json({false, true, then}, ""), "next\":\"Start the node as before"));
    EXPECT_TRUE(says(json({false, true, then}, ""), "with its ports (--peer-port 7)"));
    EXPECT_TRUE(says(json({false, true, then, NodeId(2)}, ""), "node 2 reaches it"));
    EXPECT_TRUE(says(json({false, true, then}, ""), "node-down"));
    EXPECT_TRUE(says(json({false, true, then, NodeId(2)}, ""), "node-link-down"));
    EXPECT_TRUE(says(json({}, "old"), "node-refused"));
    EXPECT_TRUE(says(json({}, "old \"copy\""), "the node is refused: old \\\"copy\\\""));
}

TEST(Findings, ANodeIsConnectedIfOneShardIs) {
    std::vector<ShardStatus> shards(3);
    shards[1].contacts[NodeId(2)] = {false, true, WallTime{5}};
    shards[2].contacts[NodeId(2)] = {true, true, WallTime{9}};
    EXPECT_TRUE(contact_with(shards, NodeId(2)).connected);
    EXPECT_FALSE(contact_with(shards, NodeId(3)).connected);
    shards[0].contacts[NodeId(2)].through = NodeId(3);
    EXPECT_EQ(contact_with(shards, NodeId(2)).through, NodeId(3));
}

}  // namespace
}  // namespace asterias::node::findings_test
