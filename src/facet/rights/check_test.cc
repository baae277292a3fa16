#include "facet/rights/check.h"

#include <gtest/gtest.h>

#include "core/users/roles.h"
#include "core/users/rules.h"
#include "proto/resp/request_test_words.h"

namespace asterias::rights {
namespace {

users::Rights rights_of(std::string_view rules) {
    const auto joined = users::join_selectors(users::split_rules(rules)).value();
    const users::User user = users::with_rules(users::User(), joined, vocabulary()).value();
    return {users::selectors_of({}, user), vocabulary()};
}

// "OK", or the reason and the object of the denial.
std::string verdict(std::string_view rules, std::string_view command) {
    const resp::Request request = resp::request_of(users::split_rules(command));
    const auto& spec = *std::get<const resp::CommandSpec*>(resp::resolve_command(request));
    const auto denial = check(rights_of(rules), spec, request);
    return denial ? std::string(denial->word()) + " " + std::string(denial->object) : "OK";
}

TEST(Rights, TheBuiltInRolesNameOnlyKnownCommands) {
    for (const std::string_view name : users::kBuiltInRoles) {
        const users::Selectors role = users::find_role({}, name).value();
        for (const std::string& rule : role.at(0).commands)
            EXPECT_TRUE(vocabulary().find(rule.substr(1))) << name << " " << rule;
    }
}

TEST(Rights, SourcesAreReadAndTargetsAreWritten) {
    constexpr std::string_view kRules = "+@all %R~r* %W~w*";
    for (const char* allowed : {"COPY r w", "SET w v", "SORT r STORE w", "BITOP AND w r r2",
                                "ZUNIONSTORE w 2 r r2", "EXISTS r w", "BITFIELD r GET u4 0"})
        EXPECT_EQ(verdict(kRules, allowed), "OK") << allowed;
    EXPECT_EQ(verdict(kRules, "SET w v GET"), "key w");
    EXPECT_EQ(verdict(kRules, "SET w v IFEQ old"), "key w");
    EXPECT_EQ(verdict(kRules, "DELEX w IFDNE digest"), "key w");
    EXPECT_EQ(verdict(kRules, "MSETEX 2 w r r w"), "key r");
    EXPECT_EQ(verdict(kRules, "XREADGROUP GROUP g c CLAIM 1 STREAMS r >"), "key r");
    EXPECT_NE(verdict(kRules, "SYNC"), "OK");
    EXPECT_EQ(verdict("+sync %R~*", "SYNC"), "OK");
    EXPECT_EQ(verdict(kRules, "RENAME r w"), "key r");
    EXPECT_EQ(verdict(kRules, "SUNIONSTORE w r w"), "key w");
    EXPECT_EQ(verdict(kRules, "SORT r STORE w STORE r2"), "key r2");
    EXPECT_EQ(verdict(kRules, "XREAD COUNT 1 STREAMS r w 0 0"), "key w");
    EXPECT_EQ(verdict(kRules, "ASTERIAS.REQUEST me 1 INCR w"), "key w");
}

TEST(Rights, OneSelectorMustAllowAllKeys) {
    EXPECT_EQ(verdict("(+mget ~a) (+mget ~b)", "MGET b"), "OK");
    EXPECT_EQ(verdict("(+mget ~a) (+mget ~b)", "MGET a b"), "key b");
    EXPECT_EQ(verdict("(+mget ~a) (+get ~b)", "GET a"), "key a");
}

TEST(Rights, AFeedMustLieWithinOnePattern) {
    constexpr std::string_view kRules = "role=reader~shop:*";
    EXPECT_EQ(verdict(kRules, "ASTERIAS.FEED PREFIX shop:1"), "OK");
    EXPECT_EQ(verdict(kRules, "ASTERIAS.FEED KEYSPACE shop"), "OK");
    EXPECT_EQ(verdict(kRules, "ASTERIAS.FEED PREFIX shop"), "key shop");
    EXPECT_EQ(verdict("role=reader~d*", "ASTERIAS.FEED KEYSPACE default"), "key default");
}

TEST(Rights, TheErrorOfAScriptNamesItsDenial) {
    const Denial denial{Denial::Reason::Key, "it's"};
    const std::string error = denial.error_in_script() + " script: 12ab, on @user_script:1.";
    EXPECT_EQ(denial_in(error).value().object, "it's");
    EXPECT_FALSE(denial_in(denial.error()));
}

}  // namespace
}  // namespace asterias::rights
