#include "facet/flow/saga.h"

#include <gtest/gtest.h>

#include "facet/flow/flow_test_bench.h"

namespace asterias::flow {
namespace {

using enum resp::CommandId;

const std::string kPay = R"({"name":"pay","call":"pay","compensation":{"call":"pay"}})";
const std::string kCount = R"({"name":"count","transaction":[["INCR","n"]]})";

TEST(Saga, AStartWithAnIdIsDoneOnceAndKeepsItsDefinition) {
    Bench bench;
    EXPECT_EQ(bench.start("r", kPay, R"({"a": 1})"), "r");
    EXPECT_EQ(bench.start("r", kCount, R"({"a":1})"), "r");
    EXPECT_EQ(bench.store.last_writes, 0U);
    EXPECT_TRUE(bench.start("r", kPay, R"({"a":2})").starts_with("(error) EXISTS"));
    bench.start("s", kPay);
    EXPECT_EQ(std::ranges::count(bench.tables(), 'd'), 1);
    EXPECT_EQ(bench.show("r").array("steps")[0].string("name"), "pay");
    EXPECT_EQ(bench.take().tasks.size(), 2U);
}

TEST(Saga, AnExchangeWithAnEmptyStoreWritesNothing) {
    Bench bench;
    bench.exchange({.room = 9, .is_first = true});
    EXPECT_TRUE(bench.store.state.empty());
}

TEST(Saga, OnlyThePresentClaimCommits) {
    Bench bench;
    bench.start("r", kCount);
    const Task first = bench.take().tasks.at(0);
    bench.pass(kClaimMs - 1);
    bench.exchange({.renewals = {first.claim}});
    bench.pass(kClaimMs - 1);
    EXPECT_TRUE(bench.take().tasks.empty());
    bench.pass(1);
    const Task second = bench.take().tasks.at(0);
    EXPECT_FALSE(bench.commit(first));
    bench.report(second, Outcome::Busy);
    EXPECT_FALSE(bench.commit(second));
    bench.pass(500);
    const Task third = bench.take().tasks.at(0);
    EXPECT_TRUE(bench.commit(third));
    EXPECT_FALSE(bench.commit(third));
    EXPECT_EQ(bench.show("r").string("state"), "completed");
}

TEST(Saga, AClaimOutlastsAStandstillOfTheStore) {
    Bench bench;
    bench.start("r", kCount);
    EXPECT_EQ(bench.take().tasks.size(), 1U);
    bench.store.now_ms += 30'000;
    bench.pass(kClaimMs - 1);
    EXPECT_TRUE(bench.take().tasks.empty());
    bench.pass(1);
    EXPECT_EQ(bench.take().tasks.size(), 1U);
}

TEST(Saga, TheBackOffDoublesUpToItsLimit) {
    Bench bench;
    bench.start("r", R"({"name":"a","call":"pay","attempts":4,"backoff":"1s","backoff-max":"3s"})");
    bench.report(bench.take().tasks.at(0), Outcome::Failed);
    for (const int64_t ms : {1000, 2000, 3000}) {
        bench.pass(ms * 3 / 4 - 1);
        EXPECT_TRUE(bench.take().tasks.empty());
        bench.pass(ms / 4 + 1);
        bench.report(bench.take().tasks.at(0), Outcome::Failed);
    }
    EXPECT_EQ(bench.show("r").string("error"), "step a: it has failed");
}

TEST(Saga, AServiceThatHangsTakesOnlyItsOwnClaims) {
    Bench bench;
    for (uint64_t i = 0; i < 3 * kLaneClaimsMax; ++i)
        bench.start(std::to_string(i), kPay);
    bench.start("other", R"({"name":"a","call":"other"})");
    std::vector<Task> tasks = bench.take(20).tasks;
    EXPECT_EQ(std::ranges::count(tasks, "other", &Task::id), 1);
    size_t count = tasks.size();
    for (int i = 0; i < 4; ++i)
        count += bench.take().tasks.size();
    EXPECT_EQ(count, kLaneClaimsMax + 1);
}

TEST(Saga, AServiceThatIsAwayIsTriedOnceASecondUntilThePatienceEnds) {
    Bench bench;
    for (int i = 0; i < 600; ++i)
        bench.start(std::to_string(i), kPay);
    bench.report(bench.take(1).tasks.at(0), Outcome::Away);
    size_t tries = 0;
    for (int ms = 0; ms < 62'000; ms += 50) {
        if (ms == 59'000) EXPECT_EQ(bench.head().runs[0], 600U);
        bench.pass(50);
        for (const Task& task : bench.take().tasks) {
            bench.report(task, Outcome::Away);
            ++tries;
        }
    }
    EXPECT_LT(tries, 70U);
    EXPECT_EQ(bench.head().runs[std::to_underlying(State::Compensated)], 600U);
}

TEST(Saga, SleepingRunsWakeTheLeaderSeldomAndEndOnTime) {
    Bench bench;
    for (int i = 0; i < 1000; ++i)
        bench.start(std::to_string(i), R"({"name":"a","sleep":"1h"})");
    EXPECT_LT(bench.pass(3'600'000 - 1), 3600U / 7);
    EXPECT_EQ(bench.head().runs[0], 1000U);
    bench.pass(1);
    EXPECT_EQ(bench.head().runs[0], 0U);
}

TEST(Saga, TheHistoryOfAStepThatKeepsFailingIsBounded) {
    Bench bench;
    bench.start("r", R"({"name":"a","call":"pay","attempts":100,"backoff-max":"1s"})");
    for (int i = 0; i < 100; ++i, bench.pass(1000))
        bench.report(bench.take().tasks.at(0), Outcome::Unknown);
    EXPECT_EQ(bench.show("r")["history"].items.size(), kRepeatedEventsMax + 2);
}

TEST(Saga, AListHasEachRunOnceAndTheNewestFirst) {
    Bench bench;
    for (int i = 0; i < 5; ++i)
        bench.start(std::to_string(i), i % 2 ? kPay : R"({"name":"a","sleep":"0s"})");
    bench.run(FlowCall, {"g", "GET", "/", "ID", "5"});
    const auto ids = [&bench](const std::vector<std::string>& filter) {
        std::string all;
        for (std::string next = "ffffffffffffffff"; !next.empty();) {
            std::vector<std::string> words{"COUNT", "2", "AFTER", next};
            words.insert(words.end(), filter.begin(), filter.end());
            const json::Value page = json::parse_or_null(bench.say(FlowList, words));
            for (const json::Value& run : page.array("runs"))
                all += run.string("id");
            next = page.string("next");
        }
        return all;
    };
    EXPECT_EQ(ids({}), "543210");
    EXPECT_EQ(ids({"NAME", "f"}), "43210");
    EXPECT_EQ(ids({"STATE", "running"}), "531");
    EXPECT_EQ(ids({"NAME", "f", "state", "Completed"}), "420");
}

}  // namespace
}  // namespace asterias::flow
