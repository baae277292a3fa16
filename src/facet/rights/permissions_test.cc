#include "facet/rights/permissions.h"

#include <gtest/gtest.h>

#include "core/users/rules.h"
#include "facet/queue/requests.h"
#include "facet/rights/check.h"

namespace asterias::rights::permissions_test {
namespace {

using queue::Verb;

users::User user_with(std::string_view rules) {
    return users::with_rules(users::User(), users::split_rules(rules), vocabulary()).value();
}

queue::Step step_of(Verb verb, std::string_view name, std::string_view key = "") {
    return {.verb = verb, .name = Bytes::copy(name), .key = Bytes::copy(key)};
}

bool runs(const Permissions& permissions, std::string_view line) {
    resp::Request request;
    for (const std::string& word : users::split_rules(line))
        request.push_back(Bytes::copy(word));
    return permissions.allows(*resp::find_command(request[0].view()), request);
}

TEST(Permissions, AnExpressionMatchesAPartOfANameInItsVirtualHost) {
    const Permissions own("ann", user_with("vhost=shop,^own,,job"));
    EXPECT_FALSE(own.check(step_of(Verb::DeclareQueue, "@shop/own.1")));
    EXPECT_FALSE(own.check(step_of(Verb::Get, "@shop/my-jobs")));
    EXPECT_TRUE(own.check(step_of(Verb::Get, "jobs")));
    EXPECT_TRUE(own.check(step_of(Verb::DeleteQueue, "@shop/jobs")));
    EXPECT_TRUE(own.check(step_of(Verb::Publish, "@shop/", "own"))) << "an empty one is ^$";
}

TEST(Permissions, ATopicPermissionHoldsForEachRoutingKey) {
    const Permissions own("a.b", user_with("vhost=/,,.*,.* vhost-topic=/,x,^{username}-,^r"));
    queue::Step step = step_of(Verb::Publish, "x", "a.b-1");
    EXPECT_FALSE(own.check(step));
    step.keys.push_back(Bytes::literal("axb-1"));
    EXPECT_TRUE(own.check(step)) << "a dot in the name is no wildcard";
    EXPECT_FALSE(own.check(step_of(Verb::Publish, "y", "any")));
    EXPECT_TRUE(runs(own, "exchange.bind x q r.#"));
    EXPECT_FALSE(runs(own, "exchange.bind x q #") || runs(own, "exchange.publish x other body"));
}

TEST(Permissions, CommandsNeedWhatTheirMethodsNeed) {
    const Permissions own("ann", user_with("vhost=/,^own,^own,^own"));
    for (const char* line : {"queue.create own", "queue.take own", "queue.info other",
                             R"(queue.create own ARGUMENTS {"x-dead-letter-exchange":"own"})"})
        EXPECT_TRUE(runs(own, line)) << line;
    for (const char* line :
         {"queue.put own body", "queue.peek other", "queue.retry own", "queue.list",
          "queue.create own DEADLETTER own2", "vhost.create own", "get own", "queue.info @shop/own",
          R"(queue.create own ARGUMENTS {"x-dead-letter-exchange":""})",
          R"(exchange.create own topic ARGUMENTS {"alternate-exchange":"other"})"})
        EXPECT_FALSE(runs(own, line)) << line;
}

TEST(Permissions, AnExpressionThatCannotBeCompiledIsRefused) {
    EXPECT_TRUE(check_permissions("a", user_with(R"(vhost=/,^(?!amq\.).*,,.*)")));
    EXPECT_FALSE(check_permissions("a", user_with("vhost=/,(,,")));
}

}  // namespace
}  // namespace asterias::rights::permissions_test
