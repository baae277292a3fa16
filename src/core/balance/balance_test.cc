#include <map>
#include <set>

#include <gtest/gtest.h>

#include "base/prng.h"
#include "core/balance/balancer.h"
#include "core/balance/breaker.h"
#include "core/balance/latencies.h"

namespace asterias::balance {
namespace {

constexpr Instant kStart{seconds(1000)};

Balancer balancer_of(std::initializer_list<uint16_t> weights) {
    std::vector<MemberAddress> places;
    for (const uint16_t weight : weights)
        places.push_back({std::to_string(places.size()), "host", 80, weight});
    Balancer made;
    made.replace(places);
    return made;
}

TEST(Balancer, EveryMethodSharesByWeight) {
    for (const Method method : {Method::Fewest, Method::RoundRobin, Method::Hash}) {
        Balancer balancer = balancer_of({1, 3, 0});
        Prng prng(1);
        std::map<std::string, int> counts;
        for (int i = 0; i < 8000; ++i)
            ++counts[balancer.choose(method, prng.next(), {}, kStart)->id];
        EXPECT_NEAR(counts["0"], 2000, 150);
        EXPECT_EQ(counts["2"], 0);
    }
}

TEST(Balancer, FailuresEjectAtMostHalfAndASuccessEndsThat) {
    Balancer balancer = balancer_of({1, 1, 1, 1});
    const auto& members = balancer.members();
    int ejected = 0;
    for (const MemberPtr& member : members)
        for (int i = 0; i < 5; ++i)
            ejected += balancer.record(*member, Balancer::AttemptOutcome::Failed, {}, kStart);
    EXPECT_EQ(ejected, 2);
    EXPECT_TRUE(balancer.record(*members[2], Balancer::AttemptOutcome::Unreachable, {}, kStart));
    EXPECT_EQ(balancer.choose(Method::RoundRobin, 0, {}, kStart), members[3]);
    EXPECT_FALSE(balancer.has_fresh({&members[3], 1}, kStart));
    balancer.record(*members[0], Balancer::AttemptOutcome::Fine, {}, kStart);
    EXPECT_EQ(balancer.choose(Method::Hash, 0, {&members[3], 1}, kStart), members[0]);
}

TEST(Balancer, ANearInstanceIsChosenUntilItFails) {
    Balancer balancer;
    balancer.replace({{"far", "10.0.0.1", 80}, {"near", "10.0.0.2", 80, 1, true}});
    const MemberPtr near = balancer.members()[1];
    std::set<std::string> hashed;
    for (uint64_t number = 0; number < 20; ++number) {
        EXPECT_EQ(balancer.choose(Method::Fewest, number, {}, kStart), near);
        EXPECT_EQ(balancer.choose(Method::RoundRobin, number, {&near, 1}, kStart)->id, "far");
        hashed.insert(balancer.choose(Method::Hash, number, {}, kStart)->id);
    }
    EXPECT_EQ(hashed.size(), 2u);
    balancer.record(*near, Balancer::AttemptOutcome::Unreachable, {}, kStart);
    EXPECT_EQ(balancer.choose(Method::Fewest, 0, {}, kStart)->id, "far");
}

TEST(Breaker, OnlyATrialClosesIt) {
    Breaker breaker;
    const auto early = breaker.admit(kStart).value();
    for (int i = 0; i < 20; ++i)
        breaker.record(kStart, breaker.admit(kStart).value(), true, {});
    breaker.record(kStart, early, false, {});
    EXPECT_FALSE(breaker.admit(kStart + seconds(4)));
    const Instant later = kStart + seconds(5), last = kStart + seconds(10);
    const auto trial = breaker.admit(later).value();
    EXPECT_EQ(breaker.state(later), Breaker::State::HalfOpen);
    EXPECT_FALSE(breaker.admit(later));
    breaker.record(later, trial, true, {});
    EXPECT_EQ(breaker.state(later), Breaker::State::Open);
    breaker.record(last, breaker.admit(last).value(), false, {});
    EXPECT_EQ(breaker.state(last), Breaker::State::Closed);
}

TEST(Breaker, SlowCallsOpenItOnlyWithinTheWindow) {
    Breaker breaker;
    breaker.configure({.calls_min = 2, .slow = seconds(1)}, std::nullopt);
    const Instant later = kStart + seconds(11);
    for (const Instant now : {kStart, later, later})
        breaker.record(now, breaker.admit(now).value(), false, seconds(2));
    EXPECT_FALSE(breaker.admit(later));
}

TEST(RetryBudget, RetriesStayBelowTheirShareInEveryWindow) {
    RetryBudget budget;
    for (int window = 0; window < 3; ++window) {
        uint64_t retries = 0;
        for (int i = 0; i < 10'000; ++i) {
            const Instant now = kStart + seconds(10 * window) + milliseconds(i);
            budget.count_call(now);
            while (budget.take(now, 20))
                ++retries;
        }
        EXPECT_LE(retries, 2000 + RetryBudget::kFreeRetries);
        EXPECT_GE(retries, 1800U);
    }
}

TEST(Latencies, QuantilesAreNearAndOldCallsAreForgotten) {
    Latencies latencies;
    for (int ms = 1; ms <= 1000; ++ms)
        latencies.add(kStart, milliseconds(ms));
    EXPECT_NEAR(static_cast<double>(latencies.quantile(kStart, 0.5) / milliseconds(1)), 500, 63);
    EXPECT_NEAR(static_cast<double>(latencies.quantile(kStart, 0.99) / milliseconds(1)), 990, 124);
    EXPECT_EQ(latencies.quantile(kStart + seconds(21), 0.5), Duration());
}

}  // namespace
}  // namespace asterias::balance
