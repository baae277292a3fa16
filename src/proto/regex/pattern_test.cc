#include "proto/regex/pattern.h"

#include <string>

#include <gtest/gtest.h>

namespace asterias::regex {
namespace {

TEST(Pattern, MatchesOnlyWholeNames) {
    const Pattern pattern = Pattern::compile("(^orders-.*)|(^audit)").value();
    EXPECT_TRUE(pattern.matches("orders-eu"));
    EXPECT_TRUE(pattern.matches("audit"));
    EXPECT_FALSE(pattern.matches("audit-2"));
    EXPECT_FALSE(pattern.matches("old-orders-eu"));
    EXPECT_FALSE(pattern.matches(""));
}

TEST(Pattern, WrongSyntaxFailsWithAReason) {
    for (const char* source : {"orders(", "[z-a]", "(a)\\1", "(?=a)"}) {
        const Result<Pattern> pattern = Pattern::compile(source);
        ASSERT_FALSE(pattern) << source;
        EXPECT_EQ(pattern.error().code, Errc::InvalidArgument);
        EXPECT_FALSE(pattern.error().context.empty());
    }
}

TEST(Pattern, AProgramBeyondTheLimitFails) {
    std::string source;
    for (int i = 0; i < 1000; ++i)
        source += "[a-z]{1000}";
    const Result<Pattern> pattern = Pattern::compile(source);
    ASSERT_FALSE(pattern);
    EXPECT_TRUE(pattern.error().context.ends_with("(pattern-memory-bytes-max)"));
}

TEST(Pattern, NestedRepetitionDoesNotBacktrack) {
    EXPECT_FALSE(Pattern::compile("(a*)*b").value().matches(std::string(249, 'a')));
}

}  // namespace
}  // namespace asterias::regex
