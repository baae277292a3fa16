// A node whose clock is wrong: keys live and die by the clock of whoever leads.
#include "service/cluster/health/clocks.h"

#include "facet/file/versions.h"
#include "service/cluster/services.h"
#include "service/node/node_test_cluster.h"

namespace asterias::node::clocks_test {
namespace {

TEST(Clocks, TheMedianIsRightIfMoreThanHalfAgree) {
    struct Case {
        std::vector<int> ahead;  // of this node, in seconds
        bool wrong, known;
        int off;
        std::vector<NodeId> right;
    };
    const Case cases[] = {
        {{}, false, false, 0, {}},
        {{0, 0}, false, true, 0, {NodeId(1), NodeId(2)}},
        {{-3600, -3600}, true, true, 3600, {NodeId(1), NodeId(2)}},
        {{3600, 3601}, true, true, -3601 + 1, {NodeId(1), NodeId(2)}},
        {{3600, 0}, false, true, 0, {NodeId(2)}},
        {{3600}, false, false, -3600, {}},
        {{100, 200}, false, false, -100, {}},
        {{0, 50, 50}, false, false, 0, {}},
        {{50, 50, 50, 0}, true, true, -50, {NodeId(1), NodeId(2), NodeId(3)}},
    };
    for (const auto& [ahead, wrong, known, off, right] : cases) {
        std::map<NodeId, Duration> others;
        for (size_t i = 0; i < ahead.size(); ++i)
            others[NodeId(i + 1)] = seconds(ahead[i]);
        const Clocks clocks = judge_clocks(others);
        const std::string name = ::testing::PrintToString(ahead);
        EXPECT_EQ(clocks.wrong(), wrong) << name;
        EXPECT_EQ(clocks.known, known) << name;
        if (known) {
            EXPECT_EQ(clocks.ahead / seconds(1), off) << name;
            EXPECT_EQ(clocks.right, right) << name;
        }
    }
}

size_t leader_of(Cluster& c, GroupId group) {
    for (size_t i = 0; i < c.size; ++i)
        if (c.up(i) &&
            c.processes[i]->node->member(ShardId(0)).router().leader_of(group).value == i + 1)
            return i;
    return c.size;
}

TEST(Clocks, AKeyExpiresOnTimeAlthoughTheClockOfItsLeaderWasSetWrong) {
    constexpr GroupId kDefault{2};
    Cluster c(3);
    ASSERT_TRUE(c.start_all());
    c.world.run_for(seconds(3));
    const size_t wrong = leader_of(c, kDefault);
    ASSERT_LT(wrong, 3u);
    c.world.step_wall(c.machines[wrong]->index, seconds(3600));
    ASSERT_TRUE(c.world.run_until([&] { return leader_of(c, kDefault) != wrong; }, seconds(30)));
    c.world.run_for(seconds(30));
    EXPECT_NE(leader_of(c, kDefault), wrong);
    EXPECT_NE(leader_of(c, kSystemGroup), wrong);
    // The others can do without it; it cannot lead without them.
    c.world.step_wall(c.machines[wrong]->index, -seconds(3600));
    c.world.run_for(seconds(15));
    const size_t right = leader_of(c, kDefault);
    c.crash(right);
    ASSERT_TRUE(c.world.run_until(
        [&] { return leader_of(c, kDefault) != right && leader_of(c, kDefault) < 3; },
        seconds(30)));
}

TEST(Clocks, ARetentionOutlastsAJumpOfTheLeadersClock) {
    Cluster c(3);
    ASSERT_TRUE(c.start_all());
    c.world.run_for(seconds(3));
    const auto ask = [&c]<typename Question>(const Question& question) {
        return file::read<typename Question::Answer>(c.execute(0, file::command_of(question)));
    };
    ASSERT_TRUE(ask(file::MakeBucket{"b", true}));
    file::Commit commit{{"b", "k"}};
    commit.attributes.lock.retention = {
        file::RetentionMode::Compliance,
        c.processes[0]->shards[0]->clock().wall().millis() + 20'000};
    const file::Delete deletion{"b", {{"k", ask(commit).value().version_id}}};
    const size_t wrong = leader_of(c, c.shard(0).known_catalogue()->find("@files")->group());
    ASSERT_LT(wrong, 3u);
    c.world.step_wall(c.machines[wrong]->index, seconds(3600));
    EXPECT_EQ(ask(deletion).value().items[0].refusal, file::Refusal::Locked);
    c.world.run_for(seconds(25));
    EXPECT_TRUE(ask(deletion).value().items[0].was_found);
}

// Between regions, the clocks are compared without a one-off call.
TEST(Clocks, TheTimeOfAbsenceOfANodeInAnotherRegionStartsAgain) {
    Cluster c(3);
    for (const size_t i : {0, 1, 2}) {
        c.region = "r" + std::to_string(i);
        c.boot(i);
    }
    ASSERT_TRUE(c.started());
    c.world.run_for(seconds(30));
    const NodeId absent = c.id(2);
    for (int round = 0; round < 2; ++round) {
        c.crash(2, sim::CrashKind::Kill, sim::Farewell::Reset);
        c.world.run_for(seconds(4));
        const Duration away = c.processes[0]->node->cluster().access().miss(absent);
        EXPECT_GT(away, seconds(1));
        EXPECT_LE(away, seconds(4));
        c.boot(2);
        ASSERT_TRUE(c.comes_up(2, seconds(30)));
        c.world.run_for(seconds(30));
    }
}

}  // namespace
}  // namespace asterias::node::clocks_test
