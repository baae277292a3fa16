// Tests which responses are stored and used, and the answers from them.
#include <gtest/gtest.h>

#include "proto/caching/response.h"

namespace asterias::caching::rules_test {
namespace {

constexpr int64_t kNow = 784'111'777;  // Sun, 06 Nov 1994 08:49:37 GMT
constexpr Policy kPlain{seconds(3600), seconds(3600)};
constexpr Policy kOpen{seconds(3600), Duration(), seconds(100), true, "cdn-cache-control"};

// The lines are separated by "|". The message has views into the literal.
http::Message message(std::string_view lines, int status = 200) {
    http::Message made;
    made.method = "GET";
    made.status = status;
    while (!lines.empty()) {
        std::string_view line = http::cut(lines, "|");
        const std::string_view name = http::cut(line, ": ");
        made.fields.push_back({name, line, http::known_field(name)});
    }
    return made;
}

Wish wish(std::string_view lines) { return wish_of(message(lines), kOpen, false); }

std::optional<Terms> terms(std::string_view response, const Policy& policy = kOpen,
                           std::string_view request = "", int status = 200) {
    return terms_of(message(response, status), wish(request), policy, {{}, kNow});
}

// Returns the seconds for which a response is fresh, or -1 if it is not stored.
int64_t fresh_for(std::string_view response, const Policy& policy = kOpen, int status = 200) {
    const auto found = terms(response, policy, "", status);
    return found ? std::max(found->lifetime - found->first_age, Duration()) / seconds(1) : -1;
}

Verdict verdict(std::string_view response, std::string_view request, int held) {
    return verdict_of(terms(response).value(), wish(request), seconds(held));
}

TEST(CachingRules, TheMostSpecificLifetimeCounts) {
    EXPECT_EQ(fresh_for("Cache-Control: max-age=9, s-maxage=5|Age: 2"), 3);
    EXPECT_EQ(fresh_for(R"(Cache-Control: a="x, max-age=99", MAX-AGE="7"|Expires: 0)"), 7);
    EXPECT_EQ(fresh_for("Cache-Control: max-age=99999999999999999999999"), int64_t{1} << 31);
    EXPECT_EQ(fresh_for("Expires: Sun, 06 Nov 1994 08:49:47 GMT"), 10);
    EXPECT_EQ(fresh_for("Date: Mon, 01 Jan 2001 00:00:00 GMT|Expires: Mon Jan  1 00:00:04 2001"),
              4);
    EXPECT_EQ(fresh_for("Last-Modified: Sun, 06 Nov 1994 08:47:57 GMT"), 10);
    EXPECT_EQ(fresh_for("CDN-Cache-Control: max-age=8|Cache-Control: no-store"), 8);
    EXPECT_EQ(fresh_for("CDN-Cache-Control: max-age=8, &|Cache-Control: no-store"), -1);
    EXPECT_EQ(fresh_for("CDN-Cache-Control: max-age=8|Cache-Control: no-store", kPlain), -1);
}

TEST(CachingRules, OnlyAResponseWithoutALifetimeGetsTheAssumedOne) {
    EXPECT_EQ(fresh_for("Age: 5000", kPlain), 3600);
    EXPECT_EQ(fresh_for(""), -1);
    EXPECT_EQ(fresh_for("", kPlain, 302), -1);
    EXPECT_EQ(fresh_for("Cache-Control: max-age=5", kPlain, 302), 5);
    EXPECT_EQ(fresh_for("Cache-Control: max-age=5", kPlain, 206), -1);
    for (const char* lines : {"Expires: 0", "Cache-Control: max-age = 5", "Pragma: no-cache",
                              "Cache-Control: max-age=-1", "Vary: a, *", "Set-Cookie: a=b",
                              R"(Cache-Control: a="b, private)", "Cache-Control: private; a"})
        EXPECT_EQ(fresh_for(lines, kPlain), -1) << lines;
}

TEST(CachingRules, CredentialsNeedTheOptionAndTheWordOfTheResponse) {
    EXPECT_FALSE(wish_of(message("Cookie: a"), kPlain, false).is_cacheable);
    EXPECT_FALSE(wish_of(message("Authorization: a"), kPlain, false).is_cacheable);
    EXPECT_TRUE(wish_of(message("Authorization: a"), kPlain, true).is_cacheable);
    EXPECT_FALSE(terms("Cache-Control: max-age=5", kOpen, "Authorization: a"));
    EXPECT_TRUE(terms("Cache-Control: s-maxage=5", kOpen, "Authorization: a"));
    EXPECT_TRUE(terms("Cache-Control: max-age=5", kOpen, "Cookie: a"));
    EXPECT_FALSE(terms("Last-Modified: Sun Nov  6 01:00:00 1994", kOpen, "Cookie: a"));
    EXPECT_FALSE(terms("Last-Modified: Sun Nov  6 01:00:00 1994").value().suits(wish("Cookie: a")));
}

TEST(CachingRules, ARequestMayAskForAFresherOrAStaleResponse) {
    const char* ten = "Cache-Control: max-age=10";
    EXPECT_EQ(verdict(ten, "", 9), Verdict::Use);
    EXPECT_EQ(verdict(ten, "", 10), Verdict::Validate);
    EXPECT_EQ(verdict(ten, "Cache-Control: max-age=0", 0), Verdict::Validate);
    EXPECT_EQ(verdict(ten, "Cache-Control: min-fresh=5", 6), Verdict::Validate);
    EXPECT_EQ(verdict(ten, "Cache-Control: max-stale=5", 14), Verdict::Use);
    EXPECT_EQ(verdict(ten, "Cache-Control: max-stale", 3600), Verdict::Validate);
    for (const char* lines : {R"(Cache-Control: max-age=0|ETag: "1")", "Cache-Control: s-maxage=1",
                              "Cache-Control: max-age=1, must-revalidate"})
        EXPECT_EQ(verdict(lines, "Cache-Control: max-stale", 2), Verdict::Validate) << lines;
}

TEST(CachingRules, AStaleResponseServesOnlyWithinItsWindows) {
    const char* lines = "Cache-Control: s-maxage=10, stale-while-revalidate=5, stale-if-error=20";
    EXPECT_EQ(verdict(lines, "", 14), Verdict::UseAndValidate);
    EXPECT_EQ(verdict(lines, "", 15), Verdict::Validate);
    const auto covers = [](std::string_view response, int held, const Policy& policy = kOpen) {
        return covers_error(terms(response, policy).value(), {}, seconds(held));
    };
    EXPECT_TRUE(covers(lines, 29));
    EXPECT_FALSE(covers(lines, 30));
    EXPECT_TRUE(covers("Cache-Control: max-age=1", 100));
    EXPECT_FALSE(covers("Cache-Control: max-age=1", 2, kPlain));
    EXPECT_FALSE(covers("Cache-Control: max-age=1, proxy-revalidate", 2));
}

TEST(CachingRules, AResponseThatIsNeverFreshNeedsAnEntityTag) {
    EXPECT_FALSE(terms("Cache-Control: no-cache|Last-Modified: Sun Nov  6 01:00:00 1994"));
    EXPECT_FALSE(terms("Cache-Control: max-age=0|Last-Modified: Sun Nov  6 01:00:00 1994"));
    const auto tagged = terms(R"(Cache-Control: max-age=0|ETag: "1")");
    EXPECT_FALSE(covers_error(tagged.value(), {}, seconds(1)));
}

TEST(CachingRules, ASelectorTellsAMissingHeaderFromAnEmptyOne) {
    const auto selector = [](std::string_view lines) { return selector_of(message(lines), "a,b"); };
    EXPECT_EQ(selector("A: 1 ,2|C: 3"), selector("a: 1|a: 2"));
    EXPECT_NE(selector("A: "), selector(""));
    EXPECT_NE(selector("A: 1"), selector("B: 1"));
    EXPECT_EQ(vary_of(message("Vary: X_b, A|Vary: a")), "a,x-b");
    EXPECT_NE(selector_of(message("X_b: 1"), "x-b"), selector_of(message("X_b: 2"), "x-b"));
}

TEST(CachingRules, ALocationNamesOnlyTargetsOfTheSameHost) {
    const Origin origin{"Shop", "/a/b?c"};
    EXPECT_EQ(target_of("d#e", origin), "/a/d");
    EXPECT_EQ(target_of("?d", origin), "/a/b?d");
    EXPECT_EQ(target_of("https://shop?d", origin), "/?d");
    EXPECT_EQ(target_of("//other/a", origin), std::nullopt);
}

TEST(CachingRules, AnAnswerFollowsConditionsAndRanges) {
    const Head stored =
        head_of(message(R"(ETag: "a,b"|Last-Modified: Sun Nov  6 01:00:00 1994)"), kNow);
    const auto answer = [&stored](std::string_view request) {
        const Answer made = answer_to(message(request), stored, 10);
        return std::tuple(made.head.status, static_cast<int>(made.offset),
                          static_cast<int>(made.length));
    };
    EXPECT_EQ(answer(R"(If-None-Match: "c", W/"a,b")"), std::tuple(304, 0, 0));
    EXPECT_EQ(answer("If-Modified-Since: Sun Nov  6 01:00:00 1994"), std::tuple(304, 0, 0));
    EXPECT_EQ(answer(R"(If-None-Match: "c"|If-Modified-Since: Sun Nov  6 01:00:00 1994)"),
              std::tuple(200, 0, 10));
    EXPECT_EQ(answer("Range: bytes=8-99"), std::tuple(206, 8, 2));
    EXPECT_EQ(answer(R"(Range: bytes=-3|If-Range: "a,b")"), std::tuple(206, 7, 3));
    EXPECT_EQ(answer(R"(Range: bytes=-3|If-Range: W/"a,b")"), std::tuple(200, 0, 10));
    EXPECT_EQ(answer("Range: bytes=0-1,3-4"), std::tuple(200, 0, 10));
    EXPECT_EQ(answer("Range: bytes=10-"), std::tuple(416, 0, 0));
}

TEST(CachingRules, AnUpdateReplacesHeadersOfTheSameResponseOnly) {
    const Head stored = head_of(message(R"(ETag: "1"|A: 1|A: 2|B: 3|Connection: c|C: 4)"), kNow);
    EXPECT_FALSE(describes(message(R"(ETag: "2")", 304), stored, 0));
    const http::Message news = message(R"(ETag: "1"|a: 5|Date: now|Set-Cookie: a)", 304);
    EXPECT_TRUE(describes(news, stored, 0));
    EXPECT_EQ(shared_part(updated(stored, head_of(news, kNow)), {}).fields,
              (http::Pairs{{"B", "3"}, {"ETag", R"("1")"}, {"a", "5"}, {"Date", "now"}}));
}

}  // namespace
}  // namespace asterias::caching::rules_test
