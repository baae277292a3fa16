#include "facet/flow/saga.h"

#include <gtest/gtest.h>

#include "facet/flow/flow_test_bench.h"

namespace asterias::flow {
namespace {

using enum resp::CommandId;

const std::string kPay = R"({"name":"pay","call":"pay","compensation":{"call":"pay"}})";
const std::string kCount = R"({"name":"count","transaction":[["INCR","n"]]})";

struct Sagas : testing::Test, Bench {};

TEST_F(Sagas, AStartWithAnIdIsDoneOnceAndKeepsItsDefinition) {
    EXPECT_EQ(start("r", kPay, R"({"a": 1})"), "r");
    EXPECT_EQ(start("r", kCount, R"({"a":1})"), "r");
    EXPECT_EQ(store.last_writes, 0U);
    EXPECT_TRUE(start("r", kPay, R"({"a":2})").starts_with("(error) EXISTS"));
    start("s", kPay);
    EXPECT_EQ(std::ranges::count(tables(), 'd'), 1);
    EXPECT_EQ(show("r").array("steps")[0].string("name"), "pay");
    EXPECT_EQ(take().tasks.size(), 2U);
}

TEST_F(Sagas, AnExchangeWithAnEmptyStoreWritesNothing) {
    exchange({.room = 9, .is_first = true});
    EXPECT_TRUE(store.state.empty());
}

TEST_F(Sagas, OnlyThePresentClaimCommits) {
    start("r", kCount);
    const Task first = take().tasks.at(0);
    pass(kClaimMs - 1);
    exchange({.renewals = {first.claim}});
    pass(kClaimMs - 1);
    EXPECT_TRUE(take().tasks.empty());
    pass(1);
    const Task second = take().tasks.at(0);
    EXPECT_FALSE(commit(first));
    report(second, FlowOutcome::Busy);
    EXPECT_FALSE(commit(second));
    pass(500);
    const Task third = take().tasks.at(0);
    EXPECT_TRUE(commit(third));
    EXPECT_FALSE(commit(third));
    EXPECT_EQ(show("r").string("state"), "completed");
}

TEST_F(Sagas, AClaimOutlastsAStandstillOfTheStore) {
    start("r", kCount);
    EXPECT_EQ(take().tasks.size(), 1U);
    store.now_ms += 30'000;
    pass(kClaimMs - 1);
    EXPECT_TRUE(take().tasks.empty());
    pass(1);
    EXPECT_EQ(take().tasks.size(), 1U);
}

TEST_F(Sagas, ASleepEndsAfterTheWallClockWentBack) {
    start("r", R"({"name":"a","sleep":"1s"})");
    store.now_ms -= 3'600'000;
    for (int i = 0; i < 3; ++i) {
        store.now_ms += 1000;
        store.run(kv::timer_command(kv::Facet::Flows, Bytes::literal(kTimerLease)));
    }
    EXPECT_EQ(show("r").string("state"), "completed");
}

TEST_F(Sagas, TheBackOffDoublesUpToItsLimit) {
    start("r", R"({"name":"a","call":"pay","attempts":4,"backoff":"1s","backoff-max":"3s"})");
    report(take().tasks.at(0), FlowOutcome::Failed);
    for (const int64_t ms : {1000, 2000, 3000}) {
        pass(ms * 3 / 4 - 1);
        EXPECT_TRUE(take().tasks.empty());
        pass(ms / 4 + 1);
        report(take().tasks.at(0), FlowOutcome::Failed);
    }
    EXPECT_EQ(show("r").string("error"), "step a: it has failed");
}

TEST_F(Sagas, AServiceThatHangsTakesOnlyItsOwnClaims) {
    for (uint64_t i = 0; i < 3 * kLaneClaimsMax; ++i)
        start(std::to_string(i), kPay);
    start("other", R"({"name":"a","call":"other"})");
    std::vector<Task> tasks = take(20).tasks;
    EXPECT_EQ(std::ranges::count(tasks, "other", &Task::id), 1);
    size_t count = tasks.size();
    for (int i = 0; i < 4; ++i)
        count += take().tasks.size();
    EXPECT_EQ(count, kLaneClaimsMax + 1);
}

TEST_F(Sagas, AServiceThatIsAwayIsTriedOnceASecondUntilThePatienceEnds) {
    for (int i = 0; i < 600; ++i)
        start(std::to_string(i), kPay);
    report(take(1).tasks.at(0), FlowOutcome::Away);
    size_t tries = 0;
    for (int ms = 0; ms < 62'000; ms += 50) {
        if (ms == 59'000) EXPECT_EQ(head().runs[0], 600U);
        pass(50);
        for (const Task& task : take().tasks) {
            report(task, FlowOutcome::Away);
            ++tries;
        }
    }
    EXPECT_LT(tries, 70U);
    EXPECT_EQ(head().runs[std::to_underlying(State::Compensated)], 600U);
}

TEST_F(Sagas, SleepingRunsWakeTheLeaderSeldomAndEndOnTime) {
    for (int i = 0; i < 1000; ++i)
        start(std::to_string(i), R"({"name":"a","sleep":"1h"})");
    EXPECT_LT(pass(3'600'000 - 1), 3600U / 7);
    EXPECT_EQ(head().runs[0], 1000U);
    pass(1);
    EXPECT_EQ(head().runs[0], 0U);
}

TEST_F(Sagas, TheHistoryOfAStepThatKeepsFailingIsBounded) {
    start("r", R"({"name":"a","call":"pay","attempts":100,"backoff-max":"1s"})");
    for (int i = 0; i < 100; ++i, pass(1000))
        report(take().tasks.at(0), FlowOutcome::Unknown);
    EXPECT_EQ(show("r")["history"].items.size(), kRepeatedEventsMax + 2);
}

TEST_F(Sagas, AListHasEachRunOnceAndTheNewestFirst) {
    for (int i = 0; i < 5; ++i)
        start(std::to_string(i), i % 2 ? kPay : R"({"name":"a","sleep":"0s"})");
    run(FlowCall, {"g", "GET", "/", "ID", "5"});
    const auto ids = [this](const std::vector<std::string>& filter) {
        std::string all;
        for (std::string next = "ffffffffffffffff"; !next.empty();) {
            std::vector<std::string> words{"COUNT", "2", "AFTER", next};
            words.insert(words.end(), filter.begin(), filter.end());
            const json::Value page = json::parse_or_null(say(FlowList, words));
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
