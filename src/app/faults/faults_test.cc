#include <gtest/gtest.h>

#include "app/faults/faulty_shard.h"
#include "app/faults/limits.def"
#include "runtime/sim/test_support.h"

namespace asterias::faults {
namespace {

// Node a dials node b through a faulty shard. Time is that of the simulator.
struct FaultyPair : sim::Pair {
    explicit FaultyPair(const std::string& lines)
        : Pair(1), shard(host_a->own<FaultyShard>(host_a->shard(), host_a->own<Wires>())) {
        obey(lines);
    }
    void obey(const std::string& lines) {
        host_a->shard().post([this, lines] { shard.obey(parse_plan(lines).value()); });
        world.run_for(milliseconds(1));
    }
    double ms_until(const std::function<bool()>& is_done) {
        const Instant begun = world.now();
        EXPECT_TRUE(world.run_until(is_done, seconds(60)));
        return std::chrono::duration<double, std::milli>(world.now() - begun).count();
    }
    double dial() {
        client = &host_a->own<sim::Collector>();
        host_a->scope().spawn("dial", dial_into(shard, {"b", 7}, "", seconds(1), *client, dialed));
        return ms_until([&] { return dialed.done && (dialed.error || server->connection); });
    }

    FaultyShard& shard;
};

std::string numbered_text(size_t bytes) {
    std::string text;
    while (text.size() < bytes)
        text += std::to_string(text.size()) + " ";
    return text.substr(0, bytes);
}

TEST(FaultyNet, ConnectingTakesARoundTripAndCanTimeOut) {
    EXPECT_NEAR(FaultyPair("delay b:7 100ms").dial(), 100, 2);
    FaultyPair far("delay b:7 2s");
    EXPECT_NEAR(far.dial(), 1000, 2);
    EXPECT_EQ(far.dialed.error, Errc::Timeout);
}

TEST(FaultyNet, ManyWritesAreUnderWayAtOnceInBothDirections) {
    FaultyPair p("delay b:7 100ms");
    p.dial();
    for (const char* digit : {"1", "2", "3", "4"}) {
        p.say(p.host_a, p.client, digit);
        p.say(p.host_b, p.server, digit);
        p.world.run_for(milliseconds(10));
    }
    EXPECT_EQ(p.server->received + p.client->received, "");
    EXPECT_NEAR(p.ms_until([&] { return p.server->received + p.client->received == "12341234"; }),
                40, 2);
}

TEST(FaultyNet, BytesKeepTheirOrderWhenTheDelayEnds) {
    FaultyPair p("delay b:7 900ms");
    p.dial();
    for (const char* word : {"slow ", "fast"}) {
        p.say(p.host_a, p.client, word);
        p.say(p.host_b, p.server, word);
        p.obey("");
    }
    p.world.run_for(milliseconds(5));
    EXPECT_EQ(p.server->received, "slow fast");
    EXPECT_EQ(p.client->received, "slow fast");
}

TEST(FaultyNet, AThrottleLimitsEachDirection) {
    FaultyPair p("throttle b:7 1MiB");
    p.dial();
    const std::string text = numbered_text(size_t{2} << 20);
    p.say(p.host_a, p.client, text);
    p.say(p.host_b, p.server, text);
    for (const sim::Collector* end : {p.server, p.client}) {
        const double taken = p.ms_until([&] { return end->received.size() == text.size(); });
        EXPECT_NEAR(taken, end == p.server ? 2000 : 0, 50);
        EXPECT_TRUE(end->received == text);
    }
    EXPECT_TRUE(p.client->drained);
}

TEST(FaultyNet, TheSenderSeesWhatDoesNotFitIntoTheLine) {
    FaultyPair p("delay b:7 900ms");
    p.dial();
    p.say(p.host_a, p.client, std::string(kDelayedBytesMax + 5, 'x'));
    p.world.run_for(milliseconds(100));
    EXPECT_EQ(p.client->connection->unsent(), 5U);
}

TEST(FaultyNet, TheEndOfAStreamArrivesBehindItsData) {
    for (const bool is_from_dialer : {true, false}) {
        FaultyPair p("delay b:7 100ms");
        p.dial();
        sim::Collector* from = is_from_dialer ? p.client : p.server;
        const sim::Collector* to = is_from_dialer ? p.server : p.client;
        (is_from_dialer ? p.host_a : p.host_b)->shard().post([from] {
            from->connection->out().append("last words");
            from->connection->close_after_flush();
            from->connection.reset();
        });
        EXPECT_NEAR(p.ms_until([&] { return to->ended; }), 50, 2);
        EXPECT_EQ(to->received, "last words");
    }
}

TEST(FaultyNet, APausedReaderGetsItsBytesLater) {
    FaultyPair p("delay b:7 100ms");
    p.dial();
    p.say(p.host_b, p.server, "held");
    p.world.run_for(milliseconds(10));
    p.host_a->shard().post([&] { p.client->connection->pause_reading(true); });
    p.world.run_for(seconds(1));
    EXPECT_EQ(p.client->received, "");
    p.host_a->shard().post([&] { p.client->connection->pause_reading(false); });
    p.ms_until([&] { return p.client->received == "held"; });
}

TEST(FaultyNet, ACutConnectionIsSilentAndClosesWhenTheCutEnds) {
    FaultyPair p("");
    p.dial();
    p.obey("a:1 b:7");
    p.say(p.host_a, p.client, "lost");
    p.say(p.host_b, p.server, "lost");
    p.world.run_for(seconds(1));
    EXPECT_FALSE(p.client->closed);
    p.obey("");
    EXPECT_TRUE(p.client->closed);
    EXPECT_EQ(p.server->received + p.client->received, "");
}

TEST(Plan, RefusesAWrongLine) {
    for (const char* line : {"delay b:7", "delay b:7 5", "throttle b:7 fast", "clock", "clock --1s",
                             "slow-disk 99999999d", "fill-disk now", "melt"})
        EXPECT_FALSE(parse_plan(line)) << line;
}

}  // namespace
}  // namespace asterias::faults
