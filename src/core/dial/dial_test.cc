#include "core/dial/dial.h"

#include <gtest/gtest.h>

namespace asterias::dial {
namespace {

TEST(Choice, ARequestWithItsOwnAgeDoesNotInheritALag) {
    const Choice usual{.age_ms = 2000, .lag = 100, .writes = 1};
    EXPECT_EQ(Choice{.age_ms = 50}.over(usual), (Choice{.age_ms = 50, .writes = 1}));
    EXPECT_EQ(Choice{.lag = 0}.over(usual), (Choice{.age_ms = 2000, .lag = 0, .writes = 1}));
}

TEST(Token, AfterAWriteWithoutAMarkOnlyLaterMarksCount) {
    Token token;
    token.note({GroupId(2), LogIndex(9)});
    token.note({GroupId(2), LogIndex(4)});
    EXPECT_EQ(token.needs(GroupId(2)), LogIndex(9));
    EXPECT_EQ(token.needs(GroupId(3)), LogIndex());
    const Token earlier = token;
    token.note_unknown();
    token.note({GroupId(3), LogIndex(7)});
    token.merge(earlier);
    EXPECT_EQ(token.needs(GroupId(2)), std::nullopt);
    EXPECT_EQ(token.needs(GroupId(3)), LogIndex(7));
}

TEST(Token, ManyGroupsNeitherLengthenItNorGetLost) {
    Token token;
    for (uint64_t group = 1; group <= 1000; ++group)
        token.note({GroupId(group), LogIndex(5)});
    EXPECT_LE(token.marks().size(), Token::kMarksMax);
    for (uint64_t group = 1; group <= 1000; ++group)
        EXPECT_NE(token.needs(GroupId(group)), LogIndex());
}

}  // namespace
}  // namespace asterias::dial
