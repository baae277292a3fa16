#include "edge/shared/commands/consistency.h"

#include <gtest/gtest.h>

namespace asterias::edge {
namespace {

void answer(Consistency& client, bool is_write, execute::Evidence evidence) {
    client.on_sent(0, is_write);
    client.on_outcome(0, is_write, {kv::Reply::ok(), evidence});
}

execute::Evidence at(uint64_t group, uint64_t index, bool is_bounded = false) {
    return {.leader = NodeId(1),
            .index = LogIndex(index),
            .group = GroupId(group),
            .is_bounded = is_bounded};
}

TEST(Consistency, CommandsShareOneWishWhileNothingChanges) {
    Consistency client;
    answer(client, true, at(2, 1));
    EXPECT_EQ(client.wish(), nullptr);
    client.choose(*dial::parse_words("w=1"));
    const auto first = client.wish(), other = *client.wish_with("r=1");
    answer(client, true, at(2, 2));
    client.choose(*dial::parse_words("w=1"));
    EXPECT_EQ(client.wish(), first);
    EXPECT_EQ(*client.wish_with("w=1"), first);
    EXPECT_EQ(other->choice, (dial::Choice{.reads = 1, .writes = 1}));
    EXPECT_EQ(*client.wish_with("r=2"), *client.wish_with("r=2"));
    EXPECT_EQ(*client.wish_with("default"), nullptr);
}

TEST(Consistency, OwnFollowsEveryWrite) {
    Consistency client;
    for (const uint64_t index : {5, 6}) {
        answer(client, true, at(2, index));
        EXPECT_EQ((*client.wish_with("own"))->token->needs(GroupId(2)), LogIndex(index));
    }
    client.choose(*dial::parse_words("own"));
    EXPECT_EQ(client.wish()->token->needs(GroupId(3)), LogIndex());
    answer(client, true, at(3, 9));
    answer(client, false, at(2, 4, true));
    EXPECT_EQ(client.wish()->token->needs(GroupId(2)), LogIndex(6));
    EXPECT_EQ(client.wish()->token->needs(GroupId(3)), LogIndex(9));
}

TEST(Consistency, OnlyALeaderRenewsATokenAfterAWriteToSeveralGroups) {
    Consistency client;
    answer(client, true, at(2, 5));
    answer(client, true, at(0, 7));
    answer(client, false, at(2, 5, true));
    EXPECT_EQ(client.token().needs(GroupId(2)), std::nullopt);
    answer(client, false, at(2, 8));
    EXPECT_EQ(client.token().needs(GroupId(2)), LogIndex(8));
}

TEST(Consistency, TheEvidenceIsOfTheLastCommandInAnyOrderOfAnswers) {
    Consistency client;
    client.on_sent(1, true);
    client.on_sent(2, false);
    client.on_outcome(2, false, {kv::Reply::nil(), at(3, 1)});
    EXPECT_TRUE(client.is_writing());
    client.on_outcome(1, true, {kv::Reply::ok(), at(2, 1)});
    EXPECT_FALSE(client.is_writing());
    EXPECT_EQ(client.evidence().group, GroupId(3));
}

}  // namespace
}  // namespace asterias::edge
