// What some clients make of a refused first command: they send the whole pipeline again.
#include "edge/resp/door_test_bench.h"

namespace asterias::edge_resp::refusals_test {
namespace {

const kv::Reply kRefused = kv::Reply::error(execute::kTryAgain);
const std::string kRefusal = "-" + std::string(execute::kTryAgain) + "\r\n";

std::vector<std::string> lines(const std::string& text) {
    std::vector<std::string> all;
    for (size_t at = 0, end; (end = text.find("\r\n", at)) != text.npos; at = end + 2)
        all.push_back(text.substr(at, end - at));
    return all;
}

using RespRefusals = OneClient;

TEST(RespPipelines, APipelineOfWhichSomethingTookEffectIsNotToBeSentAgain) {
    for (const bool first_last : {false, true}) {
        Bench b;
        auto& c = b.connect();
        b.say(c, "GET a\r\nINCR n\r\nGET b\r\n");
        ASSERT_EQ(b.strategy->asked.size(), 3u);
        b.answer(first_last ? 1 : 0, first_last ? kv::Reply::number(1) : kRefused);
        EXPECT_EQ(c.received, "") << "nobody knows yet what became of INCR";
        b.answer(first_last ? 0 : 1, first_last ? kRefused : kv::Reply::number(1));
        b.answer(2, kRefused);
        const auto said = lines(c.received);
        ASSERT_EQ(said.size(), 3u);
        EXPECT_TRUE(said[0].starts_with("-SKIPPED nothing was done of this command")) << said[0];
        EXPECT_TRUE(said[0].ends_with(execute::kTryAgain)) << said[0];
        EXPECT_EQ(said[1], ":1");
        b.say(c, "INCR n\r\n");
        EXPECT_EQ(b.strategy->asked.size(), 4u) << "the connection goes on";
    }
}

TEST_F(RespRefusals, AReadThatWasAnsweredMayBeAskedAgain) {
    b.say(c, "INCR n\r\nGET a\r\n");
    b.answer(0, kRefused);
    b.answer(1, kv::Reply::nil());
    EXPECT_EQ(c.received, kRefusal + "$-1\r\n");
}

TEST_F(RespRefusals, WhatIsRefusedFurtherBackChangesNothing) {
    b.say(c, "GET a\r\nINCR n\r\nINCR m\r\n");
    b.answer(1, kRefused);
    b.answer(2, kv::Reply::number(1));
    b.answer(0, kv::Reply::nil());
    EXPECT_EQ(c.received, "$-1\r\n" + kRefusal + ":1\r\n");
    b.say(c, "INCR n\r\n");
    EXPECT_EQ(b.strategy->asked.size(), 4u);
}

// A leader is away for a moment: what of a pipeline arrives when it is back must not be done, since
// all of it comes again.
TEST_F(RespRefusals, TheRestOfALongPipelineIsRefusedUntilTheClientPauses) {
    std::string pipeline;
    constexpr size_t kCommands = 10'000;
    for (size_t i = 0; i < kCommands; ++i)
        pipeline += "SET key:" + std::to_string(i) + " " + std::string(100, 'x') + "\r\n";
    b.send(c, pipeline);
    size_t answered = 0, refused = 0;
    for (int i = 0; i < 2000; ++i) {
        b.world.run_for(microseconds(100));
        b.host->shard().post([&] {
            const bool away = refused == 0;
            for (; answered < b.strategy->asked.size(); ++answered) {
                refused += away;
                b.strategy->answer(answered, away ? kRefused : kv::Reply::ok());
            }
        });
    }
    const auto said = lines(c.received);
    ASSERT_EQ(said.size(), kCommands);
    EXPECT_GT(refused, 0u);
    EXPECT_LT(refused, kCommands) << "it came in several pieces";
    for (const auto& line : said)
        ASSERT_EQ(line + "\r\n", kRefusal);
    b.say_anew(c, "SET a 1\r\n");
    ASSERT_EQ(b.strategy->asked.size(), answered + 1);
    b.answer(answered, kv::Reply::ok());
    EXPECT_EQ(c.received, "+OK\r\n") << "a pause ends the pipeline";
}

// Whoever sends it after the refusal knows of that, however soon.
TEST_F(RespRefusals, WhatComesAfterTheAnswerIsDone) {
    b.say(c, "SET a 1\r\n");
    b.host->shard().post([&] { b.strategy->answer(0, kRefused); });
    ASSERT_TRUE(b.world.run_until([&] { return c.received == kRefusal; }, seconds(1)));
    b.say(c, "DEL b\r\n");
    EXPECT_EQ(b.strategy->asked.size(), 2u);
}

// Else a client that asks all the time would wait for its refusals twice as long.
TEST_F(RespRefusals, WhatCameAfterAPauseIsAnotherPipeline) {
    b.say(c, "INCR n\r\nGET a\r\n");
    b.say(c, "INCR m\r\n");
    b.answer(0, kRefused);
    EXPECT_EQ(c.received, "") << "GET is of the same one";
    b.answer(1, kRefused);
    EXPECT_EQ(c.received, kRefusal + kRefusal);
    b.answer(2, kv::Reply::number(1));
    EXPECT_EQ(c.received, kRefusal + kRefusal + ":1\r\n");
}

TEST_F(RespRefusals, WhoNeverPausesGoesOnAfterASecond) {
    b.send(c, "INCR n\r\n");
    ASSERT_TRUE(b.world.run_until([&] { return !b.strategy->asked.empty(); }, seconds(1)));
    b.host->shard().post([&] { b.strategy->answer(0, kRefused); });
    int sent = 0;
    while (b.strategy->asked.size() < 2 && sent < 2000) {
        ++sent;
        b.say(c, "INCR n\r\n", milliseconds(1));
    }
    EXPECT_GT(sent, 900);
    EXPECT_LT(sent, 1100);
}

TEST_F(RespRefusals, ATransactionBehindItIsRefusedAsAWhole) {
    b.send(c, "GET a\r\nPUBLISH news 1\r\n");
    ASSERT_TRUE(b.world.run_until([&] { return !b.strategy->asked.empty(); }, seconds(1)));
    b.host->shard().post([&] { b.strategy->answer(0, kRefused); });
    b.say(c, "MULTI\r\nINCR n\r\nEXEC\r\nECHO x\r\n");
    EXPECT_EQ(c.received, kRefusal + kRefusal + "+OK\r\n+QUEUED\r\n" + kRefusal + "$1\r\nx\r\n");
    EXPECT_TRUE(b.heard.published.empty());
    EXPECT_EQ(b.strategy->asked.size(), 1u);
}

}  // namespace
}  // namespace asterias::edge_resp::refusals_test
