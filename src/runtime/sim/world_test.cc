#include "runtime/sim/world.h"

#include <set>

#include <gtest/gtest.h>

#include "runtime/sim/test_support.h"

namespace asterias::sim {
namespace {

using port::Task;

// A little of everything that draws: two connected nodes that chat, with a lossy link.
uint64_t chat_hash(uint64_t seed, bool text) {
    Pair p(seed, {.jitter = milliseconds(5), .loss_ppm = 20'000, .split_ppm = 300'000});
    size_t lines = 0;
    if (text) p.world.set_text_trace([&](std::string_view line) { lines += !line.empty(); });
    p.connected();
    for (int i = 0; i < 50; ++i) {
        p.say(p.host_a, p.client, "some words " + std::to_string(i));
        p.world.run_for(milliseconds(7));
    }
    Log(p.world.log(p.a), "test").info("done");
    Log(p.world.log(p.a), "test").debug("only text");
    p.world.run_for(seconds(5));
    EXPECT_EQ(lines > 100, text);
    return p.world.trace_hash();
}

TEST(Trace, TheSameSeedGivesTheSameHashAndAnotherSeedAnother) {
    std::set<uint64_t> hashes;
    for (uint64_t seed = 0; seed < 20; ++seed) {
        const uint64_t hash = chat_hash(seed, false);
        EXPECT_EQ(hash, chat_hash(seed, false)) << seed;
        EXPECT_EQ(hash, chat_hash(seed, true)) << "the text trace changes nothing";
        hashes.insert(hash);
    }
    EXPECT_EQ(hashes.size(), 20u);
}

TEST(Trace, DependsOnTheOrderAndOnTheBytesOnTheWire) {
    World ab(1), ba(1);
    ab.trace("a");
    ab.trace("b");
    ba.trace("b");
    ba.trace("a");
    EXPECT_NE(ab.trace_hash(), ba.trace_hash());
    uint64_t hashes[2];
    for (int i = 0; i < 2; ++i) {
        ConnectedPair p(1);
        p.say(p.host_a, p.client, i ? "x" : "y");
        p.world.run_for(seconds(1));
        hashes[i] = p.world.trace_hash();
    }
    EXPECT_NE(hashes[0], hashes[1]);
}

// Pinned: a change of this number means that old regression seeds mean something else. It is the
// same in every build type and on every compiler.
TEST(Trace, TheHashOfASeedIsTheSameInEveryBuild) {
    EXPECT_EQ(chat_hash(42, false), 2665545827756673247u);
}

TEST(Faults, ReportNamesEverySiteAlsoThoseNeverHit) {
    World world(1);
    world.faults().declare("disk.torn_write");
    world.faults().hit("rpc.duplicated");
    const auto report = world.faults().report();
    EXPECT_EQ(report.at("disk.torn_write"), 0u);
    EXPECT_EQ(report.at("rpc.duplicated"), 1u);
    EXPECT_EQ(report.at("net.corrupted"), 0u);
    EXPECT_EQ(report.size(), static_cast<size_t>(Fault::kCount) + 2);
}

// --- crashes -----------------------------------------------------------------------------------

// Lives through every kind of step: hooks of both phases, timers, submits, output, tasks.
struct Busy {
    struct Idle : port::TurnHook {
        void on_turn_end() override {}
    };
    Host host;
    Idle hooks[2][4];
    Busy(const std::vector<port::Shard*>& shards, int* alive) : host(shards) {
        for (size_t i = 0; i < 2; ++i)
            for (size_t j = 0; j < 4; ++j)
                host.shard(i).add_turn_hook(j < 2 ? port::TurnPhase::Work : port::TurnPhase::Sync,
                                            hooks[i][j]);
        for (auto* collector : {&to_self, &to_self2})
            host.scope().spawn(
                "dial", dial_into(host.shard(), {"n", 1}, "", seconds(1), *collector, result));
        for (size_t i = 0; i < 2; ++i)
            host.scope(i).spawn("work", work(i, std::shared_ptr<int>(alive, [](int* a) { --*a; })));
        *alive += 2;
        auto made = host.shard().net().listen({"n", 1}, [this](auto in) {
            accepted.push_back(std::make_unique<Collector>());
            accepted.back()->take(std::move(in));
        });
        listener = std::move(*made);
    }
    Task<void> work(size_t i, std::shared_ptr<int>) {
        for (;;) {
            co_await port::sleep(host.shard(i), milliseconds(1));
            host.shard(i).submit(ShardId(1 - i), [this, i] { host.shard(1 - i).post([] {}); });
            if (i == 0)
                for (auto* collector : {&to_self, &to_self2})
                    if (collector->connection) collector->connection->out().append("words");
        }
    }
    Collector to_self, to_self2;
    DialResult result;
    std::vector<std::unique_ptr<Collector>> accepted;
    std::unique_ptr<port::Listener> listener;
};

TEST(Crash, MayStrikeAtEveryCrashPointAndLeavesNothingBehind) {
    FaultCounters hits;
    for (uint64_t points = 1; points < 400; ++points) {
        World world(points);
        const NodeIndex n = world.add_node("n", {.shards = 2});
        int alive = 0;
        for (int life = 0; life < 2; ++life) {
            world.boot(n,
                       [&](const auto& shards) { return std::make_shared<Busy>(shards, &alive); });
            ASSERT_EQ(alive, 2);
            world.arm_crash(n, points);
            ASSERT_TRUE(world.run_until([&] { return !world.up(n); }, seconds(60)));
            EXPECT_EQ(alive, 0);
        }
        world.run_for(seconds(60));
        EXPECT_EQ(world.connection_count(), 0u) << points;
        for (size_t f = 0; f < static_cast<size_t>(Fault::kCount); ++f)
            if (world.faults().count(static_cast<Fault>(f))) hits.hit(static_cast<Fault>(f));
    }
    for (const Fault point : {Fault::CrashBeforeTurn, Fault::CrashMidTurn, Fault::CrashBeforeWork,
                              Fault::CrashMidWork, Fault::CrashBeforeFlush, Fault::CrashMidFlush,
                              Fault::CrashBeforeSync, Fault::CrashMidSync, Fault::CrashAfterTurn})
        EXPECT_GT(hits.count(point), 0u) << to_string(point);
}

TEST(Crash, NothingThatADoomedNodeDoesHasAnEffect) {
    ConnectedPair p(1);
    bool ran = false;
    p.host_a->shard().post([&] {
        port::Shard& shard = p.host_a->shard();
        shard.fatal("the disk is gone");
        EXPECT_TRUE(shard.crashed());
        p.client->connection->out().append("never");
        shard.post([&] { ran = true; });
        shard.timers().after(Duration::zero(), [&] { ran = true; });
        shard.submit(ShardId(0), [&] { ran = true; });
        p.client->connection->close_after_flush();
    });
    std::string reason;
    p.world.set_crash_listener([&](NodeIndex node, std::string_view why) {
        EXPECT_EQ(node, p.a);
        EXPECT_FALSE(p.world.up(node));
        reason = why;
    });
    p.world.run_for(seconds(30));
    EXPECT_EQ(reason, "the disk is gone");
    EXPECT_FALSE(ran);
    EXPECT_EQ(p.server->received, "");
}

TEST(Crash, AfterItTheNodeBootsAnewWithoutAnyEventOfItsEarlierLife) {
    World world(3);
    std::vector<CrashKind> after;
    const NodeIndex n =
        world.add_node("n", {.after_crash = [&](CrashKind kind) { after.push_back(kind); }});
    int ticks = 0;
    Host* host = boot_host(world, n);
    for (int i = 0; i < 10; ++i)
        host->shard().timers().after(milliseconds(10), [&] { ++ticks; });
    world.crash(n);
    EXPECT_EQ(after, std::vector{CrashKind::Kill});
    host = boot_host(world, n);
    host->shard().timers().after(milliseconds(20), [&] { ticks += 100; });
    world.run_for(seconds(1));
    EXPECT_EQ(ticks, 100);
    world.crash(n, CrashKind::PowerCut);
    EXPECT_EQ(after.back(), CrashKind::PowerCut);
}

TEST(Crash, OrderlyShutDownIsNotACrash) {
    World world(3);
    int crashes = 0;
    const NodeIndex n = world.add_node("n", {.after_crash = [&](CrashKind) { ++crashes; }});
    struct Asks {
        port::Shard& shard;
        bool& crashed;
        ~Asks() { crashed = shard.crashed(); }
    };
    bool crashed = true;
    world.boot(n, [&](const auto& shards) {
        return std::shared_ptr<void>(new Asks{*shards[0], crashed},
                                     [](void* p) { delete static_cast<Asks*>(p); });
    });
    world.shut_down(n);
    EXPECT_FALSE(crashed);
    EXPECT_FALSE(world.up(n));
    EXPECT_EQ(crashes, 0);
}

TEST(World, RunUntilStopsAtTheConditionOrAtTheLimit) {
    World world(3);
    int calls = 0;
    for (int i = 1; i <= 3; ++i)
        world.call_at(Instant(seconds(i)), [&] { ++calls; });
    EXPECT_TRUE(world.run_until([&] { return calls == 2; }, seconds(10)));
    EXPECT_EQ(world.now(), Instant(seconds(2)));
    EXPECT_FALSE(world.run_until([&] { return calls == 4; }, seconds(10)));
    EXPECT_EQ(world.now(), Instant(seconds(12)));
    EXPECT_FALSE(world.step());
}

TEST(World, EntropyIsSeededAndDiffersBetweenShardsAndLives) {
    std::set<uint64_t> draws;
    uint64_t first[2];
    for (int run = 0; run < 2; ++run) {
        World world(77);
        const NodeIndex n = world.add_node("n", {.shards = 2});
        Host* host = boot_host(world, n);
        first[run] = host->shard(0).entropy().next();
        draws.insert(first[run]);
        draws.insert(host->shard(1).entropy().next());
        world.crash(n);
        draws.insert(boot_host(world, n)->shard(0).entropy().next());
    }
    EXPECT_EQ(first[0], first[1]);
    EXPECT_EQ(draws.size(), 3u);
}

TEST(World, AWallClockIsStuckAt1970RatherThanBefore) {
    World world(1);
    const NodeIndex node = world.add_node("n", {});
    world.step_wall(node, -microseconds(world.wall(node).micros));
    EXPECT_EQ(world.wall(node).micros, 0);
    world.step_wall(node, -std::chrono::hours(1));
    EXPECT_EQ(world.wall(node).micros, 0);
    world.step_wall(node, std::chrono::hours(2));
    EXPECT_EQ(world.wall(node).micros, 3'600'000'000);
}

}  // namespace
}  // namespace asterias::sim
