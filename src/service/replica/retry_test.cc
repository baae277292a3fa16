// What comes a second time, and the answers that are kept for it.
#include "service/replica/replica_test_bench.h"

namespace asterias::replica::retry_test {
namespace {

using Kind = Answer::Kind;

TEST(Retry, ProposedWritesThatComeAgainAndAgainAreAnsweredOnce) {  // replica_found_from_behind
    Elected b(3);
    b.peers_append = false;
    constexpr uint64_t kWrites = 6;
    for (const uint64_t epoch : {1, 2, 3})
        for (uint64_t n = 1; n <= kWrites; ++n) {
            b.submit(epoch * 10 + n, n, on_key(kv::Op::IncrBy, "n"), epoch);
            if (n % 2 == 0) b.run_for(milliseconds(40));  // two in an entry
        }
    b.peers_append = true;
    EXPECT_EQ(b.await(30 + kWrites).kind, Kind::Done);
    for (uint64_t n = 1; n <= kWrites; ++n)
        EXPECT_EQ(b.answer_to(30 + n).kind, Kind::Done) << n;
    EXPECT_EQ(b.answers.size(), kWrites);
}

// What a window holds goes to the engine with each write there. Mutant replica_window_unbounded.
TEST(Retry, TheRepliesKeptForSecondDeliveriesAreBounded) {
    Elected b(1);
    const std::string large(4000, 'x');
    constexpr uint64_t kWrites = 3000;  // 12 MB of replies, where 8 MiB are kept
    for (uint64_t n = 1; n <= kWrites; ++n) {
        kv::Command c = set("k", large);
        c.flags = kv::flag::kGet;
        b.submit(n, n, std::move(c));
        if (n % 100 == 0) ASSERT_EQ(b.await(n).reply.text.size(), large.size());
    }
    b.submit(10'001, 2, set("k", ""), 2);
    b.submit(10'002, kWrites, set("k", ""), 2);
    EXPECT_EQ(b.await(10'001).reply.text.view(), large);
    EXPECT_EQ(b.await(10'002).reply.text.view(), execute::kUnknownResult);
    // Short answers and errors are kept as they are, however much is held.
    b.submit(11'001, kWrites + 1, set("k", "y"), 2);
    kv::Command absent = set("k", "z");
    absent.flags = kv::flag::kNx;
    ASSERT_EQ(b.ask(11'002, kWrites + 2, std::move(absent), 2).reply, kv::Reply::nil());
    b.submit(11'003, kWrites + 1, set("k", ""), 3);
    EXPECT_EQ(b.ask(11'004, kWrites + 2, set("k", ""), 3).reply, kv::Reply::nil());
    EXPECT_EQ(b.answer_to(11'003).reply, kv::Reply::ok());
    // And they go there less often than small ones would.
    const size_t before = b.engine->writes;
    for (uint64_t n = 1; n <= 50; ++n) {
        b.submit(20'000 + n, kWrites + 2 + n, set("other", "x"), 3);
        b.run_for(milliseconds(20));
    }
    EXPECT_GE(b.engine->writes, before + 2);
    EXPECT_LE(b.engine->writes, before + 6);
}

// With large answers kept the engine hears of it later; a pass before that would be the last one.
TEST(Retry, WhatExpiresIsSweptHoweverLateTheEngineHearsOfIt) {
    Elected b(1);
    uint64_t n = 0;
    for (int round = 0; round < 5; ++round) {
        for (int i = 0; i < 300; ++i) {
            kv::Command c = set("b", std::string(4000, 'x'));
            c.flags = kv::flag::kGet;
            ++n;
            b.submit(n, n, std::move(c));
        }
        ++n;
        ASSERT_EQ(b.ask(n, n, set_for("k", "v", 300)).kind, Kind::Done);
        b.run_for(seconds(2));
        EXPECT_TRUE(b.engine_lacks("k")) << round;
    }
}

}  // namespace
}  // namespace asterias::replica::retry_test
