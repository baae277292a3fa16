// Reads of all keys, and what deletes them.
#include "service/replica/replica_test_bench.h"

namespace asterias::replica::spans_test {
namespace {

using Kind = Answer::Kind;

kv::Command count() { return keyless(kv::Op::Count); }
kv::Command flush() { return keyless(kv::Op::Flush); }

TEST(ReplicaSpan, AReadSeesWhatItsSessionWroteBefore) {  // mutant replica_span_before_own_writes
    Elected b(3);
    b.submit(1, 1, set("a", "1"));
    b.submit(2, 2, set("b", "1"));
    EXPECT_EQ(b.ask(3, 0, count()).reply, kv::Reply::number(2));
    EXPECT_EQ(b.answer_to(3).kind, Kind::Done);
}

TEST(ReplicaSpan, AReadIsNotAnsweredBeforeAHeartbeatRoundNorBeforeEarlierWritesAreCommitted) {
    Elected b(3);
    b.peers_heartbeat = false;
    b.turn();
    b.submit(1, 0, count());
    EXPECT_FALSE(b.is_answered_after(1, milliseconds(100)));
    b.peers_heartbeat = true;
    EXPECT_EQ(b.await(1).reply, kv::Reply::number(0));
    b.peers_append = false;
    b.submit(2, 1, set("a", "1"));
    b.submit(3, 0, count());
    EXPECT_FALSE(b.is_answered_after(3, milliseconds(100)));
}

TEST(ReplicaSpan, WhoLosesTheLeadSaysThatTheReadIsLost) {
    Elected b(3);
    b.peers_append = false;
    b.submit(1, 1, set("a", "1"));
    b.submit(2, 0, count());
    b.run_for(milliseconds(50));
    b.depose();
    EXPECT_EQ(b.answer_to(2).kind, Kind::Lost);
    EXPECT_EQ(b.answered(2), 1u);
}

TEST(ReplicaSpan, ManyKeysAreReadInSlicesAndAScanMeetsEachOnce) {
    Elected b(1);
    for (size_t i = 0; i < 3; ++i)
        ASSERT_EQ(b.ask(i + 1, i + 1, set_many("k", 100'000 + i * 4000, 4000)).kind, Kind::Done);
    EXPECT_EQ(b.ask(10, 0, count()).reply, kv::Reply::number(12'000));
    EXPECT_EQ(b.ask(11, 0, keyless(kv::Op::Keys, {"k10000*"})).reply.items.size(), 10u);
    std::string from;
    std::set<std::string> seen;
    for (uint64_t ticket = 20; ticket < 100; ++ticket) {
        const kv::Reply reply = b.ask(ticket, 0, keyless(kv::Op::Scan, {"*", from}, 1000)).reply;
        ASSERT_EQ(reply.items.size(), 2u);
        for (const auto& key : reply.items[1].items)
            EXPECT_TRUE(seen.insert(key.text.str()).second);
        if (reply.items[0].kind == kv::Reply::Kind::Nil) break;
        from = reply.items[0].text.str();
    }
    EXPECT_EQ(seen.size(), 12'000u);
}

// Neither in the same entry, nor while it is on its way, nor when the engine has it.
TEST(ReplicaSpan, AFlushHidesWhatWasWrittenBeforeIt) {  // mutant replica_flush_not_hidden
    Elected b(3);
    ASSERT_EQ(b.ask(1, 1, set("in_engine", "1")).kind, Kind::Done);
    b.run_for(milliseconds(100));
    b.peers_append = false;
    b.submit(2, 2, set("a", "1"));
    b.submit(3, 3, flush());
    b.submit(4, 4, incr("a"));
    b.run_for(milliseconds(50));
    b.submit(5, 5, incr("in_engine"));
    b.submit(6, 6, on_key(kv::Op::Exists, "b"));
    b.run_for(milliseconds(50));
    b.peers_append = true;
    EXPECT_EQ(b.await(5).reply, kv::Reply::number(1));
    EXPECT_EQ(b.answer_to(3).reply, kv::Reply::ok());
    EXPECT_EQ(b.answer_to(4).reply, kv::Reply::number(1));
    EXPECT_EQ(b.ask(7, 0, keyless(kv::Op::Keys, {"*"})).reply.items.size(), 2u);
    b.submit(8, 7, flush());
    EXPECT_EQ(b.ask(9, 0, count()).reply, kv::Reply::number(0));
    EXPECT_EQ(b.read("a"), kv::Reply::nil());
}

TEST(ReplicaSpan, AFlushIsAppliedAgainFromTheLog) {  // mutant replica_flush_not_applied
    Elected b(1);
    b.submit(1, 1, set("a", "1"));
    b.submit(2, 2, flush());
    ASSERT_EQ(b.ask(3, 3, set("b", "1")).kind, Kind::Done);
    b.restart();
    EXPECT_EQ(b.read("a"), kv::Reply::nil());
    EXPECT_EQ(b.read("b").text.view(), "1");
    b.ask(4, 2, flush(), 2);
    EXPECT_EQ(b.read("b").text.view(), "1") << "it came once more, and was done before";
}

// What is applied and the engine does not take is seen all the same, in the order of the log.
TEST(ReplicaSpan, AFlushIsSeenWhileTheEngineIsFull) {
    Bench b(1);
    b.stall_patience = seconds(1);
    b.restart();
    ASSERT_EQ(b.ask(1, 1, set("a", "1")).kind, Kind::Done);
    b.run_for(milliseconds(200));
    b.fill_engine();
    b.submit(2, 2, set("b", "1"));
    b.submit(3, 3, flush());
    ASSERT_EQ(b.ask(4, 4, set("c", "1")).kind, Kind::Done);
    for (const bool restarted : {false, true}) {
        if (restarted) b.restart();  // another leadership made them: they are in no overlay
        b.run_for(seconds(2));
        EXPECT_EQ(b.read("a"), kv::Reply::nil()) << restarted;
        EXPECT_EQ(b.read("b"), kv::Reply::nil()) << restarted;
        EXPECT_EQ(b.read("c").text.view(), "1") << restarted;
    }
    b.engine_image.set_faults({});
    EXPECT_EQ(b.ask(5, 0, count(), 1'000'000).reply, kv::Reply::number(1));
}

TEST(ReplicaSpan, WhatAFullEngineRefusesDoesNotGrow) {  // mutant replica_refused_batch_grows
    Elected b(1);
    ASSERT_EQ(b.ask(1, 1, set("a", "1")).kind, Kind::Done);
    b.run_for(milliseconds(200));
    b.fill_engine();
    ASSERT_EQ(b.ask(2, 2, flush()).kind, Kind::Done);
    b.run_for(seconds(5));
    const auto before = b.engine->written();
    b.engine_image.set_faults({});
    b.run_for(milliseconds(200));
    EXPECT_GT(b.engine->written(), before);
    EXPECT_LT(b.engine->most_operations, 10u) << "however often it was refused";
}

TEST(ReplicaSpan, WhoWatchesAKeyHearsOfAFlush) {
    Elected b(1);
    kv::Command version = on_key(kv::Op::Version, "a");
    const int64_t before = b.ask(1, 0, version).reply.items[0].integer;
    b.submit(2, 1, set("a", "1"));
    b.submit(3, 2, flush());
    EXPECT_NE(b.ask(4, 0, version).reply.items[0].integer, before);
}

// Mutant kv_flush_deletes_nothing: above.
TEST(ReplicaSpan, WhoWatchesAnAbsentKeyHearsNothingOfAFlushOfOthers) {
    Elected b(1);
    b.submit(1, 1, set("b", "1"));
    b.submit(2, 2, set("a", "1"));
    b.submit(3, 3, on_key(kv::Op::Del, "a"));
    const kv::Command version = on_key(kv::Op::Version, "a");
    const int64_t before = b.ask(4, 0, version).reply.items[0].integer;
    b.submit(5, 4, flush());
    EXPECT_EQ(b.ask(6, 0, version).reply.items[0].integer, before);
    b.submit(7, 5, set("a", "2"));
    b.submit(8, 6, flush());
    b.submit(9, 7, flush());
    EXPECT_NE(b.ask(10, 0, version).reply.items[0].integer, before);
}

// A hundred long names and a pattern that almost matches each of their bytes.
void submit_hard_to_match(Bench& b, uint64_t ticket) {
    kv::Command all = keyless(kv::Op::MSet);
    for (int i = 0; i < 100; ++i) {
        all.keys.push_back(Bytes::copy(std::to_string(100 + i) + std::string(3000, 'a')));
        all.values.push_back(Bytes::literal("v"));
    }
    ASSERT_EQ(b.ask(ticket, 1, all).kind, Kind::Done);
    b.submit(ticket + 1, 0, keyless(kv::Op::Keys, {"*" + std::string(200, 'a') + "b"}));
    ASSERT_TRUE(b.turns_until([&] { return b.engine->view_scans > 0; }));
}

TEST(ReplicaSpan, AScanThatStopsWithinASliceGoesOnBehindIt) {
    Elected b(1);
    ASSERT_EQ(b.ask(1, 1, set_many("k", 100'000, 130)).kind, Kind::Done);
    uint64_t ticket = 2;
    for (const int64_t count : {1, 7, 15, 16, 17, 20, 47, 100, 129, 130, 131}) {
        std::set<std::string> seen;
        std::string from;
        for (int calls = 0; calls < 200; ++calls) {
            b.submit(++ticket, 0, keyless(kv::Op::Scan, {"*", from}, count));
            const kv::Reply reply = b.await(ticket).reply;
            for (const auto& key : reply.items[1].items)
                EXPECT_TRUE(seen.insert(key.text.str()).second);
            if (reply.items[0].kind == kv::Reply::Kind::Nil) break;
            from = reply.items[0].text.str();
        }
        EXPECT_EQ(seen.size(), 130u) << "COUNT " << count;
    }
}

TEST(ReplicaSpan, HardMatchingLeavesTurnsToOthers) {
    Elected b(1);
    submit_hard_to_match(b, 1);
    EXPECT_EQ(b.answered(2), 0u) << "not all of a slice in one turn";
    EXPECT_EQ(b.ask(3, 0, get("x")).kind, Kind::Done);
    EXPECT_EQ(b.answered(2), 0u);
    EXPECT_EQ(b.await(2).reply.items.size(), 0u);
    EXPECT_EQ(b.answer_to(2).kind, Kind::Done);
}

TEST(ReplicaSpan, WhoLosesTheLeadMatchesNoMore) {
    Elected b(3);
    submit_hard_to_match(b, 1);
    ASSERT_EQ(b.answered(2), 0u);
    b.depose();
    EXPECT_EQ(b.answer_to(2).kind, Kind::Lost);
    b.run_for(seconds(1));
    EXPECT_EQ(b.answered(2), 1u);
}

// The other leader's clock may be behind.  mutant replica_span_expiry_not_logged
TEST(ReplicaSpan, WhatWasTakenForExpiredIsDeletedInTheLogBeforeTheAnswer) {
    Elected b(3);
    ASSERT_EQ(b.ask(1, 1, set_for("a", "1", 100)).kind, Kind::Done);
    b.peers_append = false;
    b.run_for(milliseconds(200));
    b.submit(2, 0, count());
    EXPECT_FALSE(b.is_answered_after(2, milliseconds(100)));
    b.peers_append = true;
    EXPECT_EQ(b.await(2).reply, kv::Reply::number(0));
}

TEST(ReplicaSpan, SoItIsWhileTheDiskIsFullHoweverManyThereAre) {
    Elected b(3);
    constexpr uint64_t kKeys = 500;
    for (uint64_t n = 1; n <= kKeys; ++n)
        b.submit(n, n, set_for("key" + std::to_string(n), "1", 3000));
    ASSERT_EQ(b.await(kKeys).kind, Kind::Done);
    b.peers_stalled = true;
    b.run_for(milliseconds(2980));
    ASSERT_EQ(b.ask(1000, 1000, set("k", "v")).kind, Kind::Full);
    b.run_for(milliseconds(21));
    EXPECT_EQ(b.ask(1001, 0, count()).reply, kv::Reply::number(0));
}

}  // namespace
}  // namespace asterias::replica::spans_test
