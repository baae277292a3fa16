#include "wire/limits/table.h"

#include <gtest/gtest.h>

#include "base/glob.h"

namespace asterias::limits {
namespace {

TEST(LimitTable, ARowHasTheValueOfItsConstant) {
    ASSERT_NE(find("glob-bytes-max"), nullptr);
    EXPECT_EQ(find("glob-bytes-max")->value({}), kGlobBytesMax);
    EXPECT_EQ(find("kafka-login-timeout")->value({}), 10'000u);
    EXPECT_EQ(find("glob-bytes"), nullptr);
    EXPECT_EQ(find(""), nullptr);
}

TEST(LimitTable, NoNameHasTwoRows) {
    for (const Limit& limit : all())
        EXPECT_TRUE(limit.name.empty() || find(limit.name) == &limit) << limit.name;
}

TEST(LimitTable, EveryRowIsInASectionOfThePage) {
    const std::string page = tables([](std::string_view) { return 7; });
    for (const Limit& limit : all())
        EXPECT_TRUE(page.contains(std::string(limit.bounds) + " | ")) << limit.bounds;
    EXPECT_TRUE(page.contains("| `key-bytes-max`: length of a key | 7 bytes | `-ERR` |\n"));
}

TEST(LimitTable, AnAmountHasTheLargestUnitThatKeepsItWhole) {
    EXPECT_EQ(text_of(1'048'576, Unit::Count), "1,048,576");
    EXPECT_EQ(text_of(1'572'864, Unit::Bytes), "1,536 KiB");
    EXPECT_EQ(text_of(1232, Unit::Bytes), "1,232 bytes");
    EXPECT_EQ(text_of(90'000, Unit::Millis), "90 s");
    EXPECT_EQ(text_of(86'400'000, Unit::Millis), "24 h");
    EXPECT_EQ(text_of(0, Unit::Millis), "0");
}

}  // namespace
}  // namespace asterias::limits
