#include <gtest/gtest.h>

#include "facet/certificate/records.h"

namespace asterias::certificate {
namespace {

constexpr int64_t kHour = 3'600'000, kDay = 24 * kHour, kStart = 20'000 * kDay;

Issued issued_for(int64_t days, int64_t from = kStart) {
    return {.not_before_ms = from, .not_after_ms = from + days * kDay};
}

TEST(Schedule, AFailureIsOnlyProgressSoThatAFullStoreKeepsItsPause) {
    const Certificate claimed{.renewal = Renewal{.hosts = {"a.example"}}};
    Certificate failed = claimed, issued = claimed, wider = claimed;
    failed.renewal->order = "https://ca.example/order/1";
    note_failure(*failed.renewal, "the store is full", {}, kStart);
    EXPECT_TRUE(differ_in_progress(claimed, failed));
    EXPECT_GT(next_attempt_ms(failed, {}), kStart);
    note_success(issued, issued_for(90), kStart);
    EXPECT_FALSE(differ_in_progress(claimed, issued));
    wider.renewal->hosts.emplace_back("b.example");
    EXPECT_FALSE(differ_in_progress(claimed, wider));
    EXPECT_FALSE(differ_in_progress({}, claimed));
}

TEST(Schedule, RenewsWhenAThirdOfTheLifetimeIsLeftAndWarnsLater) {
    for (const int64_t days : {6, 90}) {
        Certificate one{.renewal = Renewal{.is_asked = true}};
        EXPECT_EQ(next_attempt_ms(one, {}), 0);
        note_success(one, issued_for(days), kStart);
        const int64_t due = next_attempt_ms(one, {});
        EXPECT_EQ(due, kStart + days * 2 / 3 * kDay);
        EXPECT_FALSE(expires_soon(*one.issued, due));
        EXPECT_TRUE(expires_soon(*one.issued, kStart + (days - 1) * kDay));
    }
}

TEST(Schedule, ACertificateThatIsDueAtOnceCausesNoLoop) {
    Certificate one{.renewal = Renewal()};
    note_success(one, issued_for(90, kStart - 80 * kDay), kStart);
    EXPECT_EQ(next_attempt_ms(one, {}), kStart + 30 * kDay);
}

TEST(Schedule, FailuresStayBelowFiveInAnyHour) {
    Certificate one{.renewal = Renewal()};
    std::vector<int64_t> attempts{kStart};
    while (attempts.size() < 20) {
        note_failure(*one.renewal, "refused", {}, attempts.back());
        attempts.push_back(next_attempt_ms(one, {}));
    }
    for (size_t i = 4; i < attempts.size(); ++i)
        EXPECT_GT(attempts[i] - attempts[i - 4], kHour);
    EXPECT_EQ(attempts[19] - attempts[18], 6 * kHour);
}

TEST(Schedule, AnOperatorEndsOurPauseButNotThatOfTheAuthority) {
    Certificate one{.renewal = Renewal()};
    note_failure(*one.renewal, "rate limit", seconds(10), kStart);
    EXPECT_EQ(next_attempt_ms(one, {}), kStart + 60'000);
    EXPECT_EQ(next_attempt_ms(one, {.serial = 2}), 0);
    ask_now(*one.renewal);
    EXPECT_EQ(next_attempt_ms(one, {}), kStart + 10'000);
}

TEST(Hosts, AnOrderTakesOnlyNamesThatHttpCanProve) {
    EXPECT_EQ(read_hosts("WWW.shop.example,shop.example,shop.example").value(),
              (std::vector<std::string>{"shop.example", "www.shop.example"}));
    for (const char* wrong : {"", "a,,b", "*.shop.example", "10.0.0.1", "a b", "a..b", "a.b."})
        EXPECT_FALSE(read_hosts(wrong)) << wrong;
}

}  // namespace
}  // namespace asterias::certificate
