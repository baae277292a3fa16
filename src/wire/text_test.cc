#include "wire/text.h"

#include <gtest/gtest.h>

namespace asterias::wire {
namespace {

TEST(WireText, OnlySplitKeepsEmptyParts) {
    EXPECT_EQ(split(",a/b,", ",/"), (std::vector<std::string_view>{"", "a", "b", ""}));
    EXPECT_EQ(split_words(",a/b,", ",/"), (std::vector<std::string>{"a", "b"}));
    EXPECT_TRUE(split("", ",").empty());
}

TEST(WireText, TakingAndStrippingStopAtTheEnd) {
    std::string_view rest = "a,b";
    EXPECT_EQ(take_until(rest, ','), "a");
    EXPECT_EQ(take_until(rest, ','), "b");
    EXPECT_EQ(take_until(rest, ','), "");
    EXPECT_EQ(strip("  "), "");
    EXPECT_EQ(strip("\t a b ", " \t"), "a b");
}

TEST(WireText, AWordIsAsciiAndNotEmpty) {
    EXPECT_TRUE(is_word_with("aZ-9", "-"));
    EXPECT_FALSE(is_word_with("\xc3\xa4", "-"));
    EXPECT_FALSE(is_word_with("", "-"));
}

TEST(WireText, WritersGiveTheDocumentedForms) {
    EXPECT_EQ(zero_padded(255, 4, 16), "00ff");
    EXPECT_EQ(zero_padded(12345, 3), "12345");
    EXPECT_EQ(iso_time_of(784'111'777'250), "1994-11-06T08:49:37.250Z");
    EXPECT_EQ(capitalized_header("x-amz-meta-name"), "X-Amz-Meta-Name");
    EXPECT_EQ(varint_of(300), "\xac\x02");
}

}  // namespace
}  // namespace asterias::wire
