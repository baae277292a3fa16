#include "proto/resp/typed_request.h"

#include <gtest/gtest.h>

namespace asterias::resp::typed_request_test {

struct EveryForm {
    api::Word key;
    api::Option content_type{}, wait{};
    api::Pairs header{};
    bool is_dead = false, if_unused = false;
    REQUEST_FIELDS(QueuePut, key, content_type, wait, header, is_dead, if_unused)
};

struct Subcommand {
    api::Words names;
    REQUEST_FIELDS(AclDelUser, names)
};

struct NoArguments {
    REQUEST_FIELDS(FlushDb)
};

std::string line_of(const Request& request) {
    std::string line;
    for (const Bytes& word : request)
        line += "<" + word.str() + ">";
    return line;
}

static_assert(std::string_view(keywords_for("is_dead, this_is_it, a1").data()) ==
              "DEAD,THISISIT,A1,");

TEST(TypedRequest, OptionsThatAreNotSetAreLeftOut) {
    EXPECT_EQ(line_of(EveryForm{"q"}), "<QUEUE.PUT><q>");
    EXPECT_EQ(line_of(NoArguments{}), "<FLUSHDB>");
}

TEST(TypedRequest, MembersGiveTheKeywordsAndTheirOrder) {
    const EveryForm put{.key = 7,
                        .content_type = "",
                        .wait = Duration(seconds(2)),
                        .header = {{"a", 1}, {"b", Bytes::literal("x")}},
                        .is_dead = true,
                        .if_unused = true};
    EXPECT_EQ(line_of(put),
              "<QUEUE.PUT><7><CONTENTTYPE><><WAIT><2000><HEADER><a><1><HEADER><b><x><DEAD>"
              "<IFUNUSED>");
}

TEST(TypedRequest, ASubcommandHasTwoWordsAsItsName) {
    Subcommand removal;
    removal.names.emplace_back("ann");
    removal.names.emplace_back("bob");
    EXPECT_EQ(line_of(removal), "<ACL><DELUSER><ann><bob>");
}

TEST(TypedRequest, OnlyALaterPageHasTheOptionAfter) {
    const Request list = EveryForm{"q"};
    EXPECT_EQ(line_of(page_request(list, 5, std::nullopt)), "<QUEUE.PUT><q><COUNT><5>");
    EXPECT_EQ(line_of(page_request(list, 5, "m")), "<QUEUE.PUT><q><COUNT><5><AFTER><m>");
    EXPECT_EQ(values_of(list), std::vector{Bytes::literal("q")});
}

}  // namespace asterias::resp::typed_request_test
