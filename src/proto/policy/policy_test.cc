// Tests which policies are accepted, and what they say about requests.
#include "proto/policy/policy.h"

#include <gtest/gtest.h>

#include "proto/policy/acl.h"

namespace asterias::policy::policy_test {
namespace {

using enum Truth;

constexpr char kEveryone[] = R"("Principal": "*")";
constexpr char kReading[] = R"("Action": "s3:GetObject")";
constexpr char kAllKeys[] = R"("Resource": "arn:aws:s3:::b/*")";

std::string denial(const std::string& principal, const std::string& action,
                   const std::string& resource, const std::string& condition = "{}") {
    return R"({"Version": "2012-10-17", "Statement": {"Effect": "Deny", )" + principal + ", " +
           action + ", " + resource + R"(, "Condition": )" + condition + "}}";
}

struct PolicyTest : testing::Test {
    PolicyTest() { sender.describe("10.1.2.3", false, 1'000'000'000); }

    Truth denies(const std::string& text) {
        const auto policy = Policy::parse(text);
        EXPECT_TRUE(policy) << policy.error().context;
        Inquiry inquiry{sender, question};
        return policy ? policy->evaluate(inquiry).denies : Maybe;
    }
    Truth holds(const std::string& condition) {
        return denies(denial(kEveryone, R"("Action": "*")", R"("Resource": "*")", condition));
    }
    Truth covers(const std::string& pattern) {
        return denies(denial(kEveryone, kReading, R"("Resource": "arn:aws:s3:::)" + pattern + '"'));
    }

    Sender sender{.user = "ann"};
    Question question{Action::GetObject, "b", "home/ann/é.txt"};
};

TEST_F(PolicyTest, ResourcesHaveWildcardsAndVariables) {
    for (const char* pattern : {"*", "b/*", "b/*/?.txt", "b/home/${aws:username}/*", "b*t**",
                                "b/${aws:Referer, 'home'}/*"})
        EXPECT_EQ(covers(pattern), Yes) << pattern;
    for (const char* pattern : {"b", "b/home", "b/*/??.txt", "b/${*}", "b/${aws:Referer}*", "B/*"})
        EXPECT_EQ(covers(pattern), No) << pattern;
    sender.add_header("referer", "*");
    EXPECT_EQ(covers("b/${aws:Referer}"), No) << "the value of a variable is no wildcard";
}

TEST_F(PolicyTest, APrefixIsCoveredWhollyPartlyOrNotAtAll) {
    question = {Action::GetObject, "b", "home/", true};
    EXPECT_EQ(covers("b/ho*"), Yes);
    EXPECT_EQ(covers("b/home/bob/*"), Maybe);
    EXPECT_EQ(covers("b/*.key"), Maybe);
    EXPECT_EQ(covers("b/other/*"), No);
    EXPECT_EQ(covers("b/home"), No);
}

TEST_F(PolicyTest, PrincipalsAndActionsMayBeNegated) {
    const auto named = [&](const std::string& element, const std::string& who) {
        return denies(denial('"' + element + R"(": {"AWS": ")" + who + "\"}", kReading, kAllKeys));
    };
    EXPECT_EQ(named("Principal", "arn:aws:iam::123456789012:user/staff/ann"), Yes);
    EXPECT_EQ(named("Principal", "arn:aws:iam:::user/bob"), No);
    EXPECT_EQ(named("Principal", "123456789012"), Yes);
    EXPECT_EQ(named("NotPrincipal", "ann"), No);
    EXPECT_EQ(named("NotPrincipal", "arn:aws:iam::123456789012:root"), Yes);
    EXPECT_EQ(denies(denial(kEveryone, R"("NotAction": "S3:get*")", kAllKeys)), No);
    EXPECT_EQ(
        denies(denial(kEveryone, R"("NotAction": ["s3:Put*", "s3:RestoreObject"])", kAllKeys)),
        Yes);
}

TEST_F(PolicyTest, OperatorsCompareTheFactsOfTheRequest) {
    sender.add_tags({{"Kind", "a"}, {"size", "7"}});
    for (const char* condition : {
             R"({"IpAddress": {"aws:SourceIp": ["fd00::/8", "10.0.0.0/15"]}})",
             R"({"NotIpAddress": {"aws:SourceIp": ["10.0.0.0/16", "::/0"]}})",
             R"({"Bool": {"aws:SecureTransport": false}})",
             R"({"DateEquals": {"aws:CurrentTime": "2001-09-09T03:46:40.000+02:00"}})",
             R"({"DateLessThan": {"aws:CurrentTime": "2001-09-10"}})",
             R"({"NumericLessThanEquals": {"s3:RequestObjectTag/size": 7}})",
             R"({"StringEqualsIgnoreCase": {"aws:username": "ANN"}})",
             R"({"ArnLike": {"aws:PrincipalArn": "arn:aws:iam::123456789012:user/a*"}})",
             R"({"StringNotEquals": {"s3:x-amz-acl": "private"}})",
             R"({"StringLikeIfExists": {"aws:Referer": "x"}, "Null": {"aws:Referer": "true"}})",
             R"({"ForAnyValue:StringEquals": {"s3:RequestObjectTagKeys": "size"}})",
             R"({"ForAllValues:StringEquals": {"s3:RequestObjectTagKeys": ["Kind", "size"]}})",
         })
        EXPECT_EQ(holds(condition), Yes) << condition;
    for (const char* condition : {
             R"({"IpAddress": {"aws:SourceIp": "10.1.2.2/32"}})",
             R"({"StringEquals": {"aws:username": "a*"}})",
             R"({"StringLike": {"s3:prefix": "*"}})",
             R"({"NumericLessThan": {"s3:TlsVersion": 1.2}})",
             R"({"StringEquals": {"aws:username": "ann", "aws:userid": "bob"}})",
             R"({"ForAnyValue:StringNotEquals": {"aws:Referer": "x"}})",
             R"({"ForAllValues:StringEquals": {"s3:RequestObjectTagKeys": "size"}})",
         })
        EXPECT_EQ(holds(condition), No) << condition;
}

TEST_F(PolicyTest, TagsThatWereNotReadLeaveTheAnswerOpen) {
    const std::string condition = R"({"StringEquals": {"s3:ExistingObjectTag/kind": "secret"}})";
    EXPECT_EQ(holds(condition), Maybe);
    const Tags tags{{"kind", "secret"}};
    question.tags = &tags;
    EXPECT_EQ(holds(condition), Yes);
    question.action = Action::DeleteObject;
    EXPECT_EQ(holds(condition), No);
}

TEST_F(PolicyTest, ThePartsOfAnUploadNeedNotRepeatItsHeaders) {
    const std::string condition = R"({"Null": {"s3:x-amz-server-side-encryption": "true"}})";
    question.action = Action::PutObject;
    EXPECT_EQ(holds(condition), Yes);
    sender.continues_upload = true;
    EXPECT_EQ(holds(condition), No);
}

TEST_F(PolicyTest, CostlyMatchingEndsWithoutLiftingADeny) {
    sender.add_header("referer", std::string(60'000, 'a'));
    const std::string pattern = "*" + std::string(20'000, 'a') + "b";
    EXPECT_EQ(holds(R"({"StringLike": {"aws:Referer": ")" + pattern + "\"}}"), Maybe);
    EXPECT_EQ(holds(R"({"StringLike": {"aws:Referer": "*a*a*a*a*a*a*a*a*a*a*a*a*b"}})"), No);
}

TEST(PolicyParsing, WhatCannotBeEnforcedIsRefusedByName) {
    const auto with = [](const char* condition) {
        return denial(kEveryone, kReading, kAllKeys, condition);
    };
    const std::pair<std::string, const char*> cases[] = {
        {with(R"({"StringEquals": {"aws:SourceVpc": "x"}})"), "aws:SourceVpc"},
        {with(R"({"BinaryEquals": {"aws:Referer": "eA=="}})"), "BinaryEquals"},
        {with(R"({"IpAddress": {"aws:SourceIp": "10.0.0.0/33"}})"), "10.0.0.0/33"},
        {with(R"({"DateLessThan": {"aws:CurrentTime": "2001-02-30"}})"), "2001-02-30"},
        {with(R"({"NumericLessThan": {"s3:TlsVersion": 1.3}})"), "s3:TlsVersion"},
        {with(R"({"StringEquals": {"aws:Referer": "${jwt:sub}"}})"), "jwt:sub"},
        {denial(R"("Principal": {"Service": "x"})", kReading, kAllKeys), "Service"},
        {denial(R"("Principal": {"AWS": "arn:aws:iam::1:role/r"})", kReading, kAllKeys), "role/r"},
        {denial(kEveryone, R"("Action": "s3:GetObjekt")", kAllKeys), "s3:GetObjekt"},
        {denial(kEveryone, R"("Action": "*", "Action": "*")", kAllKeys), "twice"},
        {denial(kEveryone, kReading, R"("Resource": "b/*")"), "b/*"},
    };
    for (const auto& [text, name] : cases) {
        const auto policy = Policy::parse(text);
        ASSERT_FALSE(policy) << text;
        EXPECT_TRUE(policy.error().context.contains(name)) << policy.error().context;
    }
    const Policy policy = Policy::parse(with("{}")).value();
    EXPECT_TRUE(policy.check_resources("b"));
    EXPECT_FALSE(policy.check_resources("bb"));
}

TEST(PolicyParsing, OnlyFixedUsersAndSmallNetworksKeepAPolicyFromBeingPublic) {
    const auto is_public = [](const char* condition) {
        std::string text = denial(kEveryone, kReading, kAllKeys, condition);
        return Policy::parse(text.replace(text.find("Deny"), 4, "Allow")).value().is_public();
    };
    EXPECT_TRUE(is_public("{}"));
    EXPECT_TRUE(is_public(R"({"IpAddress": {"aws:SourceIp": "0.0.0.0/1"}})"));
    EXPECT_TRUE(is_public(R"({"StringEqualsIfExists": {"aws:username": "ann"}})"));
    EXPECT_FALSE(is_public(R"({"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}})"));
    EXPECT_FALSE(is_public(R"({"StringEquals": {"aws:username": "ann"}})"));
}

TEST(StoredAcl, ItsTextIsAStoredFormat) {
    const Acl acl{"ann",
                  {{Permission::Read, Grantee::AllUsers},
                   {Permission::WriteAcl, Grantee::AuthenticatedUsers},
                   {Permission::FullControl, Grantee::User, "bob"}}};
    EXPECT_EQ(acl.text(), "ann r* W+ f=bob");
    EXPECT_EQ(Acl::parse(acl.text()), acl);
}

}  // namespace
}  // namespace asterias::policy::policy_test
