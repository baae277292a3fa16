// A copy may have only a part of a key, and must not take it for the whole.
#include <gtest/gtest.h>

#include "facet/ap/cell.h"
#include "facet/ap/copy_test_bench.h"

namespace asterias::ap {
namespace {

void say_all(TestCopy& copy, std::initializer_list<std::string_view> lines) {
    for (const std::string_view line : lines)
        copy.say(line);
}

bool outlines_agree(TestCopy& one, TestCopy& other, std::string_view line) {
    const Order order{Verb::Digest, {encode(translated(line).value().command)}};
    return one.ask(order).outline.agrees_with(other.ask(order).outline);
}

TEST(WholeKey, Rule21AWriteThatJudgesTheWholeKeyWaitsUntilThatWasRead) {
    TestCopy copy(1), other(2);
    say_all(other, {"HSET ahead f v", "PEXPIRE ahead 900"});
    copy.merge(other.changes.back());
    say_all(copy, {"SADD s a b", "PEXPIRE s 900", "HSET old f v", "PEXPIRE old 9", "SET t v PX 9"});
    copy.store.now_ms += 10;
    copy.has_read = false;
    const uint64_t before = copy.root();
    for (const char* line : {"HSET ahead g v", "SET ahead v", "SREM s a b", "HSET s f v", "SET s v",
                             "HSET old g v", "SET old v", "PERSIST old", "SET t v KEEPTTL"})
        EXPECT_EQ(copy.say(line), "UNREAD") << line;
    EXPECT_EQ(copy.root(), before);
    for (const char* line : {"SADD s c", "SREM s a x y z", "PEXPIRE s 800", "SET t v", "INCR n"})
        EXPECT_NE(copy.say(line), "UNREAD") << line;
}

TEST(WholeKey, Rule21AMinorityKeepsADeadlineThatCameAheadOfTheElements) {
    TestCopy writer(1), behind(2);
    say_all(writer, {"HSET h user ann", "PEXPIRE h 900"});
    behind.merge(writer.changes.back());
    behind.is_minority = true;
    say_all(behind, {"HDEL h other", "DEL h", "HSET h seen 1"});
    writer.take_all_of(behind);
    EXPECT_EQ(writer.say("HLEN h") + " " + writer.say("PTTL h"), "2 900");
}

TEST(WholeKey, Rule21AKeyThatConcurrentRemovalsHaveEmptiedIsMadeAgainWithoutItsDeadline) {
    TestCopy one(1), other(2);
    say_all(one, {"SADD s a b", "PEXPIRE s 900"});
    other.take_all_of(one);
    one.say("SREM s a");
    other.say("SREM s b");
    one.take_all_of(other);
    one.say("SADD s c");
    EXPECT_EQ(one.say("PTTL s"), "-1");
}

TEST(WholeKey, Rule21OutlinesDisagreeIfTheOtherCopyMayChangeTypeOrEmptiness) {
    TestCopy one(1), other(2);
    say_all(one, {"SADD s a b", "PEXPIRE s 900", "SADD plain a b", "SADD k a"});
    other.take_all_of(one);
    EXPECT_TRUE(outlines_agree(one, other, "SREM s a b"));
    say_all(other, {"SREM s b", "SREM plain b", "DEL k", "HSET k f v"});
    EXPECT_FALSE(outlines_agree(one, other, "SREM s a"));
    EXPECT_FALSE(outlines_agree(one, other, "HGET k g"));
    EXPECT_FALSE(outlines_agree(one, other, "SADD k z"));
    EXPECT_TRUE(outlines_agree(one, other, "SISMEMBER s a"));
    EXPECT_TRUE(outlines_agree(one, other, "SREM plain a"));
}

TEST(WholeKey, Rule21ALargeKeyInUseIsNotComparedAsAWhole) {
    TestCopy one(1), other(2);
    for (int i = 0; i < 300; ++i)
        one.say("SADD s m" + std::to_string(i));
    one.say("PEXPIRE s 900");
    other.take_all_of(one);
    one.say("SADD s on-its-way");
    EXPECT_TRUE(outlines_agree(one, other, "SREM s m7"));
}

TEST(WholeKey, Rule5OwnersWithDifferentElementsDoNotAgreeOnAnExpiry) {
    TestCopy one(1), other(2);
    say_all(one, {"HSET h f v", "PEXPIRE h 100"});
    other.take_all_of(one);
    other.say("HSET h g v");
    one.store.now_ms = other.store.now_ms += 100;
    const auto agreed = [&] {
        return other.ask({.verb = Verb::Agree, .items = one.list(Verb::Expired)}).items.size();
    };
    EXPECT_EQ(agreed(), 0u);
    one.take_all_of(other);
    EXPECT_EQ(agreed(), 1u);
}

TEST(WholeKey, Rule5AMergeDoesNotEndAKeyWhoseRenewalTheCopyHasMissed) {
    TestCopy renewing(1), behind(2), stand_in(3);
    say_all(renewing, {"HSET h cart tea", "PEXPIRE h 100"});
    behind.take_all_of(renewing);
    renewing.say("PEXPIRE h 900");
    renewing.store.now_ms = behind.store.now_ms = stand_in.store.now_ms += 200;
    stand_in.say("HSET h seen 1");
    behind.take_all_of(stand_in);
    behind.sweep();
    const kv::Command count{.op = kv::Op::Exists, .keys = {Bytes::copy("h")}};
    EXPECT_EQ(behind.store.run(count).integer, 1) << "a scan lists it";
    renewing.take_all_of(behind);
    behind.take_all_of(renewing);
    for (TestCopy* copy : {&renewing, &behind})
        EXPECT_EQ(copy->say("HMGET h cart seen") + copy->say("PTTL h"), "[tea, 1]700");
}

TEST(WholeKey, Rule5AnInterruptedExpiryTakesElementsThatArriveMeanwhile) {
    TestCopy copy(1), other(2);
    for (int i = 0; i < 300; ++i)
        copy.say("SADD s m" + std::to_string(i));
    copy.say("PEXPIRE s 100");
    copy.store.now_ms += 100;
    const Order sweep{.verb = Verb::Sweep, .items = copy.list(Verb::Expired)};
    ASSERT_EQ(copy.ask(sweep).stop, Stop::More);
    other.say("SADD s a b c d e f g h");
    copy.take_all_of(other);
    copy.end_expired_keys();
    EXPECT_EQ(copy.say("SCARD s"), "0");
}

TEST(WholeKey, Rule17TheCellsOfABackupKeepWhatWasWrittenBehindADeadline) {
    TestCopy owner(1), stand_in(2);
    say_all(owner, {"SADD s old", "PEXPIRE s 100", "SADD other old"});
    stand_in.store.now_ms += 200;
    stand_in.say("SADD s new");
    std::map<Bytes, Cell> cells;
    for (TestCopy* copy : {&owner, &stand_in})
        for (const auto& page : copy->pages())
            for (const Item& item : page)
                cells[item.id].merge(decode_cell(item.state).value());
    remove_expired(cells, stand_in.store.now_ms);
    const Bytes key = key_id(0, "s");
    EXPECT_EQ(cells[key].deadline_ms(), 0);
    EXPECT_FALSE(cells[cell_id(key, Kind::Set, "old")].has_value());
    EXPECT_TRUE(cells[cell_id(key, Kind::Set, "new")].has_value());
    EXPECT_TRUE(cells[cell_id(key_id(0, "other"), Kind::Set, "old")].has_value());
}

}  // namespace
}  // namespace asterias::ap
