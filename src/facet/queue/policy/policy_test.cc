#include <gtest/gtest.h>

#include "facet/queue/queue_test_bench.h"

namespace asterias::queue::policy_test {
namespace {

class Policies : public testing::Test, protected Bench {
protected:
    void set(const std::string& line) {
        const kv::Reply reply = run(Call::SetPolicy, line);
        ASSERT_EQ(reply.kind, kv::Reply::Kind::Integer) << reply.text.view();
    }
    void declare(const std::string& queue, const std::string& arguments = "{}") {
        ASSERT_EQ(say(Call::Create, queue + " ARGUMENTS " + arguments), "1");
    }
    std::string text(std::string_view queue, std::string_view field) {
        return kv::member_of(run(Call::Info, queue), field).text.str();
    }
};

TEST_F(Policies, OnlyTheMatchingPolicyWithTheHighestPriorityApplies) {
    declare("jobs");
    set(R"(b jobs {"max-length":2,"message-ttl":9})");
    set(R"(c ^j {"max-length":3})");
    set(R"(a ^j {"max-length":1} PRIORITY -1)");
    EXPECT_EQ(text("jobs", "policy"), "b");
    set(R"(c ^j {"max-length":3} PRIORITY 1)");
    EXPECT_EQ(text("jobs", "effective_policy"), R"({"max-length":3})");
    set(R"(c ^x {"max-length":3} PRIORITY 1)");
    EXPECT_EQ(figure("jobs", "max_length"), 2);
    EXPECT_EQ(say(Call::DeletePolicy, "b"), "1");
    EXPECT_EQ(say(Call::DeletePolicy, "b"), "0");
    EXPECT_EQ(figure("jobs", "max_length"), 1);
}

TEST_F(Policies, APolicyStaysInItsVirtualHostAndGoesWithIt) {
    run(Call::CreateHost, "shop");
    set(R"(@shop/p .* {"max-length":1})");
    set(R"(@%2F/@p ^@ {"max-length":2})");
    for (const char* queue : {"q", "@shop/q", "@%2F/@q"})
        declare(queue);
    EXPECT_EQ(text("q", "policy"), "");
    EXPECT_EQ(text("@shop/q", "policy"), "p");
    EXPECT_EQ(text("@%2F/@q", "policy"), "@p");
    run(Call::Delete, "@shop/q");
    EXPECT_EQ(say(Call::DeleteHost, "shop"), "1");
    EXPECT_EQ(run(Call::ListPolicies, "COUNT 9").items.size(), 1);
    EXPECT_EQ(head().definitions, 3);
}

TEST_F(Policies, TheLowestOfArgumentPolicyAndOperatorPolicyHolds) {
    declare("q", R"({"x-queue-type":"quorum","x-max-length":5,"x-consumer-timeout":70})");
    set(R"(p q {"max-length":6,"message-ttl":8,"delivery-limit":-1,"consumer-timeout":60})");
    set(R"(p q {"max-length":7,"message-ttl":4,"delivery-limit":2} OPERATOR)");
    EXPECT_EQ(figure("q", "max_length"), 5);
    EXPECT_EQ(figure("q", "max_age_ms"), 4);
    EXPECT_EQ(figure("q", "attempts"), 3);
    EXPECT_EQ(figure("q", "consumer_timeout_ms"), 60);
    run(Call::Create, "q MAXLEN 0");
    EXPECT_EQ(figure("q", "max_length"), 6);
}

TEST_F(Policies, AKeyThatTheTypeOfAQueueLacksExcludesTheWholePolicy) {
    set(R"(limited .* {"delivery-limit":3} PRIORITY 2)");
    set(R"(lazy .* {"queue-mode":"lazy"} PRIORITY 1)");
    set(R"(stream .* {"max-age":"7D"} PRIORITY 3)");
    declare("quorum", R"({"x-queue-type":"quorum"})");
    run(Call::Put, "q m");
    EXPECT_EQ(text("quorum", "policy"), "limited");
    EXPECT_EQ(text("q", "policy"), "limited");
    run(Call::Create, "q ARGUMENTS {}");
    EXPECT_EQ(text("q", "policy"), "lazy");
}

TEST_F(Policies, AnUnusedQueueExpiresOnlyWhileThePolicySaysSo) {
    declare("kept");
    declare("lost");
    set(R"(p .* {"expires":1000})");
    pass(900);
    set(R"(p lost {"expires":1000})");
    pass(100);
    EXPECT_TRUE(say(Call::Info, "lost").contains("NOTFOUND"));
    EXPECT_EQ(text("kept", "name"), "kept");
    EXPECT_EQ(head().timers, 0);
}

TEST_F(Policies, TheCursorOfADeliveryIsExempt) {
    set(R"(p .* {"expires":10,"message-ttl":10})");
    run(Call::Put, "delivery:mail:cursor 7");
    pass(100);
    EXPECT_EQ(figure("delivery:mail:cursor", "ready"), 1);
}

TEST_F(Policies, ManyQueuesAreDividedWorkThatBeginsAnewAfterAChange) {
    for (int i = 1000; i < 3000; ++i)
        declare("q" + std::to_string(i));
    set(R"(few ^q2999 {"max-length":1} PRIORITY 1)");
    EXPECT_EQ(head().chores, 0);
    set(R"(all q {"max-length":2})");
    EXPECT_LT(store.last_writes, 600);
    EXPECT_EQ(text("q2998", "policy"), "");
    set(R"(all q {"max-length":3})");
    pass(100);
    EXPECT_EQ(head().chores, 0);
    for (int i = 1000; i < 2999; ++i)
        ASSERT_EQ(figure("q" + std::to_string(i), "max_length"), 3) << i;
    EXPECT_EQ(text("q2999", "policy"), "few");
}

TEST_F(Policies, ACostlyPatternTakesFewerQueuesInOneCommand) {
    const std::string stem(200, 'a');
    for (int i = 100; i < 300; ++i)
        declare(stem + std::to_string(i));
    set(R"(p (a?){900}\d {"max-length":1})");
    EXPECT_LT(store.last_writes, 100);
    pass(100);
    EXPECT_EQ(text(stem + "299", "policy"), "p");
}

TEST_F(Policies, AlternateExchangesThatFormACycleEnd) {
    set(R"(p ^amq {"alternate-exchange":"amq.topic"})");
    EXPECT_EQ(say(Call::Publish, "amq.direct key m"), "0");
    declare("q");
    run(Call::Bind, "amq.topic q #");
    EXPECT_EQ(say(Call::Publish, "amq.direct key m"), "1");
}

TEST_F(Policies, WhatIsWrongIsRefusedByName) {
    for (const auto& [line, name] : {
             std::pair{R"(p q {"federation-upstream-set":"all"})", "federation-upstream-set"},
             {R"(p q {"max-priority":5})", "max-priority"},
             {R"(p q {"expires":0})", "expires"},
             {R"(p q {"overflow":"drop"})", "overflow"},
             {R"(p q {"expires":1,"expires":2})", "expires"},
             {R"(p q {"dead-letter-exchange":"x"} OPERATOR)", "dead-letter-exchange"},
             {R"(p a(?!b) {"expires":1})", "pattern"},
             {R"(p q {})", "definition"},
             {R"(@nowhere/p q {"expires":1})", "nowhere"},
         })
        EXPECT_TRUE(say(Call::SetPolicy, line).contains(name)) << line;
    EXPECT_TRUE(run(Call::ListPolicies, "COUNT 9").items.empty());
}

}  // namespace
}  // namespace asterias::queue::policy_test
