// Calls through a gateway that has no door.
#include <gtest/gtest.h>

#include "edge/shared/gateway_test_bench.h"
#include "proto/resp/request_test_words.h"
#include "runtime/sim/test_support.h"

namespace asterias::edge {
namespace {

using Words = std::vector<std::string>;
using kv::Reply;

struct Calls : testing::Test {
    struct Started {
        std::optional<Answer> answer;
        GiveUp give_up;

        std::string text() const { return answer ? answer->reply.text.str() : "(no answer)"; }
    };

    Calls() {
        About about;
        about.messages = &messages;
        gateway = &host->own<Gateway>(host->shard(), store, about, Options(), registry,
                                      Log(world.log(node), "t"));
    }
    void act(port::Callback what) {
        host->shard().post(std::move(what));
        world.run_for(milliseconds(2));
    }
    Started& start(Call call, const std::vector<Words>& commands) {
        for (const Words& words : commands)
            call.commands.push_back(resp::request_of(words));
        Started& one = started.emplace_back();
        act([&] {
            one.give_up = gateway->run(std::move(call), [&one](Answer answer) {
                EXPECT_FALSE(one.answer);
                one.answer = std::move(answer);
            });
        });
        return one;
    }
    Started& run(const Words& words) { return start({}, {words}); }
    Started& transact(const std::vector<Words>& all) { return start({.transaction = true}, all); }
    void answer(size_t i, Reply reply) {
        ASSERT_LT(i, store.asked.size());
        act([&] { store.answer(i, std::move(reply)); });
    }
    void TearDown() override {
        EXPECT_EQ(gateway->command_budget.bytes(), 0U);
        EXPECT_EQ(gateway->metrics.blocked.value(), 0);
        EXPECT_TRUE(gateway->clients.empty());
    }

    Played store;
    FakeMessages messages;
    Registry registry;
    std::deque<Started> started;
    sim::World world{1};
    sim::NodeIndex node = world.add_node("s", {});
    sim::Host* host = sim::boot_host(world, node);
    Gateway* gateway;
};

TEST_F(Calls, AReplyHasTheFormThatItsCommandAsksFor) {
    const Started& ttl = run({"TTL", "k"});
    answer(0, Reply::number(2600));
    EXPECT_EQ(ttl.answer.value().reply, Reply::number(3));
}

TEST_F(Calls, AReaderIsRefusedAtItsFirstWriteAndNothingRuns) {
    const Started& refused = start({.transaction = true, .user = {"guest", true}},
                                   {{"GET", "a"}, {"SET", "a", "1"}, {"DEL", "a"}});
    EXPECT_TRUE(refused.text().starts_with("NOPERM")) << refused.text();
    EXPECT_EQ(refused.answer.value().refused_at, 1U);
    EXPECT_TRUE(store.asked.empty());
}

TEST_F(Calls, ARefusedTransactionIsCountedAsAnExecThatFailed) {
    start({.transaction = true, .user = {"guest", true}}, {{"SET", "a", "1"}});
    const std::string info = run({"INFO", "commandstats", "errorstats"}).text();
    EXPECT_TRUE(info.contains("cmdstat_exec:calls=1,")) << info;
    EXPECT_TRUE(info.contains("errorstat_EXECABORT:count=1")) << info;
}

TEST_F(Calls, APauseHoldsWritesBackAndDropsThoseThatAreGivenUp) {
    run({"CLIENT", "PAUSE", "60000", "WRITE"});
    const Started& kept = transact({{"SET", "kept", "1"}});
    Started& dropped = transact({{"SET", "dropped", "1"}});
    EXPECT_TRUE(run({"CLIENT", "LIST"}).text().contains("flags=b"));
    act([&] { dropped.give_up(); });
    EXPECT_TRUE(dropped.text().starts_with("UNKNOWN")) << dropped.text();
    EXPECT_TRUE(store.asked.empty());
    run({"CLIENT", "UNPAUSE"});
    ASSERT_EQ(store.asked.size(), 1U);
    EXPECT_EQ(store.asked[0].request.command.batch[0].keys[0].view(), "kept");
    answer(0, list_of({Reply::ok()}));
    EXPECT_EQ(kept.answer.value().reply, list_of({Reply::ok()}));
}

TEST_F(Calls, ATransactionPublishesAfterItsWritesAndWaitsForTheSubscribers) {
    messages.busy = true;
    const Started& all = transact({{"PUBLISH", "c", "m"}, {"INCR", "n"}, {"ECHO", "e"}});
    EXPECT_TRUE(messages.published.empty());
    answer(0, list_of({Reply::number(7)}));
    EXPECT_FALSE(all.answer);
    act(std::move(messages.waiting.at(0)));
    EXPECT_EQ(all.answer.value().reply, list_of({count_of(0), count_of(7), bulk_of("e")}));
}

TEST_F(Calls, ABlockingCommandEndsWhenItsClientGoes) {
    Started& pop = run({"BLPOP", "jobs", "0"});
    answer(0, Reply::nil_array());
    EXPECT_EQ(gateway->metrics.blocked.value(), 1);
    act([&] { pop.give_up(); });
    EXPECT_EQ(pop.answer.value().reply, Reply::nil_array());
}

TEST_F(Calls, WaitWhileRepliesMayTakeTooMuchMemory) {
    gateway->options.replies_bytes_max = 1;
    run({"GET", "a"});
    const Started& second = run({"GET", "b"});
    EXPECT_EQ(store.asked.size(), 1U);
    answer(0, Reply::nil());
    answer(1, bulk_of("v"));
    EXPECT_EQ(second.text(), "v");
}

TEST_F(Calls, BeyondTheWorkOfATurnRunInLaterTurns) {
    size_t answered = 0;
    act([&] {
        for (int i = 0; i < 5000; ++i) {
            Call call;
            call.commands.emplace_back().push_back(Bytes::literal("PING"));
            gateway->run(std::move(call), [&answered](const Answer&) { ++answered; });
        }
        EXPECT_LT(answered, 5000U);
    });
    EXPECT_TRUE(world.run_until([&] { return answered == 5000; }, seconds(1)));
    act([] {});
}

TEST_F(Calls, AGatewayThatDrainsRefusesNewOnesAndEndsThoseWithoutAnAnswer) {
    const Started &soon = run({"SET", "a", "1"}), &never = run({"SET", "b", "1"});
    act([&] { gateway->drain(); });
    EXPECT_EQ(run({"PING"}).text(), kNotServing);
    answer(0, Reply::ok());
    EXPECT_EQ(soon.answer.value().reply, Reply::ok());
    world.run_for(gateway->options.drain_timeout);
    EXPECT_TRUE(never.text().starts_with("UNKNOWN")) << never.text();
    answer(1, Reply::ok());
}

}  // namespace
}  // namespace asterias::edge
