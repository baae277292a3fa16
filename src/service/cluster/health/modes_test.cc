// Tests the findings about consistency modes that tests with real nodes cannot reliably provoke.
#include "service/cluster/health/modes.h"

#include <gtest/gtest.h>

namespace asterias::node::modes_test {
namespace {

using catalogue::RingCopy;

struct Bench {
    explicit Bench(dial::Mode mode) {
        identity.node = NodeId(1);
        for (uint64_t i = 1; i <= 3; ++i)
            known.nodes.push_back({NodeId(i)});
        catalogue::Keyspace& cart = known.keyspaces.emplace_back();
        cart.id = KeyspaceId(2);
        cart.name = "cart";
        cart.settings.mode = mode;
        replica.group = cart.group();
        replica.raft.role = raft::Role::Leader;
        if (mode != dial::Mode::Ap) return;
        for (uint64_t i = 1; i <= 3; ++i)
            cart.ring.copies.push_back({KeyspaceId(2 + i), NodeId(i)});
        cart.ring.owners = 2;
        replica.group = cart.ring.copies.front().group();
    }
    catalogue::Keyspace& cart() { return known.keyspaces.front(); }
    std::vector<Finding> found() const {
        return findings_of_mode({identity, shards, known, {}, now}, replica);
    }

    Identity identity;
    catalogue::Catalogue known;
    std::vector<ShardStatus> shards;
    replica::Status replica;
    WallTime now{1'000'000'000};
};

TEST(ModeFindings, AStoppedRingCopyIsCriticalOnlyWithoutOtherOwners) {
    Bench bench(dial::Mode::Ap);
    EXPECT_TRUE(bench.found().empty());
    bench.replica.stopped = true;
    EXPECT_EQ(bench.found().at(0).severity, Severity::Warning);
    bench.cart().ring.owners = 1;
    EXPECT_EQ(bench.found().at(0).severity, Severity::Critical);
}

TEST(ModeFindings, TheLagIsReportedFromHalfOfItsBound) {
    Bench bench(dial::Mode::Async);
    bench.replica.lag_writes = 7;
    bench.replica.lag = milliseconds(499);
    EXPECT_TRUE(bench.found().empty());
    bench.replica.lag = milliseconds(500);
    EXPECT_TRUE(bench.found().at(0).what.contains("would lose 7 acknowledged writes"));
}

TEST(ModeFindings, AnOldFailoverIsOnlyAdvice) {
    Bench bench(dial::Mode::Async);
    bench.replica.failover = {bench.now, NodeId(1), {}, 3};
    EXPECT_EQ(bench.found().at(0).severity, Severity::Warning);
    bench.now.micros += 301'000'000;
    EXPECT_EQ(bench.found().at(0).severity, Severity::Advice);
    EXPECT_TRUE(bench.found().at(0).what.contains("has lost 3 writes"));
}

TEST(ModeFindings, ARingGoesOnWithoutARemovedNodeWhileEachKeyHasAnotherOwner) {
    Bench bench(dial::Mode::Ap);
    const auto obstacle = [&bench] {
        return ring_obstacle(bench.known, bench.cart(), {NodeId(1), NodeId(2)});
    };
    EXPECT_TRUE(obstacle().contains("waits for node 3"));
    bench.known.nodes.back().state = catalogue::NodeState::Leaving;
    bench.cart().ring.copies.back().standing = RingCopy::Standing::Leaving;
    EXPECT_EQ(obstacle(), "");
    bench.cart().ring.owners = 1;
    EXPECT_TRUE(obstacle().contains("their only replicas on node 3"));
}

}  // namespace
}  // namespace asterias::node::modes_test
