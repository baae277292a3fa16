#include "core/store/reply/typed.h"

#include <gtest/gtest.h>

#include "core/store/reply/map.h"

namespace asterias::kv::typed_test {

struct Part {
    uint32_t number = 0;
    REPLY_FIELDS(number)
};

struct Summary {
    Bytes name = Bytes::literal("unnamed");
    bool full = false;
    REPLY_FIELDS(name, full)
};

struct Details : Summary {
    std::optional<int64_t> limit{};
    IfSet<std::string> owner{};
    std::vector<Part> parts{};
    Alternating<Reply::Kind::Pairs> headers{};
    MORE_REPLY_FIELDS(Summary, limit, owner, parts, headers)
};

Reply text_reply(std::string_view text) { return Reply::bulk(Bytes::copy(text)); }

TEST(TypedReply, AnEmptyOptionalIsNilAndAnEmptyIfSetIsLeftOut) {
    EXPECT_EQ(to_reply(Details()), map_of({{"name", text_reply("unnamed")},
                                           {"full", Reply::number(0)},
                                           {"limit", Reply::nil()},
                                           {"parts", Reply::list()},
                                           {"headers", Reply::list(Reply::Kind::Pairs)}}));
}

TEST(TypedReply, EveryFormIsReadAndWrittenAgainUnchanged) {
    Reply headers = Reply::list(Reply::Kind::Pairs);
    headers.items = {text_reply("a"), Reply::nil()};
    const Reply reply = map_of({{"name", text_reply("jobs")},
                                {"full", Reply::number(1)},
                                {"limit", Reply::number(-1)},
                                {"owner", text_reply("")},
                                {"parts", Reply::array(map_of({{"number", Reply::number(7)}}))},
                                {"headers", headers}});
    const auto details = from_reply<Details>(reply);
    EXPECT_EQ(details.name.view(), "jobs");
    EXPECT_EQ(details.parts.at(0).number, 7U);
    EXPECT_EQ(to_reply(details), reply);
}

TEST(TypedReply, TheReplyOfAnotherVersionMayHaveOtherFieldsInAnotherOrder) {
    const auto details = from_reply<Details>(map_of({{"limit", Reply::number(3)},
                                                     {"later", Reply::number(9)},
                                                     {"full", Reply::number(1)},
                                                     {"name", Reply::nil()}}));
    EXPECT_EQ(details.name.view(), "unnamed");
    EXPECT_TRUE(details.full);
    EXPECT_EQ(details.limit, 3);
    EXPECT_FALSE(details.owner.has_value());
}

TEST(TypedReply, AnErrorHasNoFields) {
    EXPECT_EQ(from_reply<Summary>(Reply::error("ERR name")).name.view(), "unnamed");
}

}  // namespace asterias::kv::typed_test
