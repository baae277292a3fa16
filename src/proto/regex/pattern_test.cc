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

TEST(Pattern, AListOfAThousandNamesFits) {
    std::string source = "none";
    for (int i = 0; i < 1000; ++i)
        source += "|" + std::to_string(i * 7919) + "-orders-of-the-north";
    const Pattern pattern = Pattern::compile(source).value();
    EXPECT_TRUE(pattern.matches("7919-orders-of-the-north"));
    EXPECT_TRUE(pattern.is_quick_for(std::string(249, 'a')));
    EXPECT_FALSE(pattern.is_quick_for(std::string(32'767, 'a')));
    EXPECT_TRUE(Pattern::compile("connect-.*").value().is_quick_for(std::string(32'767, 'a')));
    EXPECT_FALSE(Pattern::compile(source + "|" + source));
}

TEST(Pattern, UnicodeClassesAreCountedBeforeTheyAreExpanded) {
    std::string classes;
    for (int i = 0; i < 64; ++i)
        classes += "\\pL";
    EXPECT_TRUE(Pattern::compile("[" + classes + "]"));
    EXPECT_FALSE(Pattern::compile("[" + classes + "\\PN]"));
}

TEST(Pattern, NestedRepetitionDoesNotBacktrack) {
    EXPECT_FALSE(Pattern::compile("(a*)*b").value().matches(std::string(249, 'a')));
}

}  // namespace
}  // namespace asterias::regex
