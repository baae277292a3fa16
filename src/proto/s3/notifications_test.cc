#include "proto/s3/notifications.h"

#include <gtest/gtest.h>

namespace asterias::s3::notifications_test {
namespace {

std::string filter(const std::string& name, const std::string& value) {
    return "<FilterRule><Name>" + name + "</Name><Value>" + value + "</Value></FilterRule>";
}

std::string rule(const std::string& arn, const std::string& filters = "",
                 const std::string& event = "ObjectCreated:*", const std::string& id = "") {
    const std::string kind = arn.contains(":sns:") ? "Topic" : "Queue";
    return "<" + kind + "Configuration><Id>" + id + "</Id><" + kind + ">" + arn + "</" + kind +
           "><Event>s3:" + event + "</Event><Filter><S3Key>" + filters + "</S3Key></Filter></" +
           kind + "Configuration>";
}

Checked<std::vector<Notification>> parse(const std::string& rules) {
    return read_notifications("<NotificationConfiguration>" + rules +
                              "</NotificationConfiguration>");
}

std::string_view code_for(const std::string& rules) {
    const auto parsed = parse(rules);
    return parsed ? "" : parsed.error().code;
}

const std::string kAmazon = "arn:aws:sqs:::q", kMinio = "arn:minio:sqs::q:amqp";

TEST(Notifications, AnArnNamesItsTarget) {
    const std::pair<const char*, const char*> cases[] = {
        {"arn:aws:sqs:eu-west-1:123456789012:shop:jobs", "queue shop:jobs"},
        {"arn:aws-cn:sns:::a.b", "topic a.b"},
        {"arn:minio:sqs::shop%3Ajobs:amqp", "minio queue shop:jobs"},
        {"arn:minio:sqs:us-east-1:t:kafka", "minio topic t"}};
    for (const auto& [arn, meaning] : cases) {
        const Notification one = parse(rule(arn)).value().at(0);
        const std::string kind = one.is_topic ? "topic " : "queue ";
        EXPECT_EQ((one.is_minio ? "minio " : "") + kind + one.target, meaning);
    }
    for (const char* arn : {"", "q", "arn:aws:sqs::q", "arn:aws:sqs:::", "urn:aws:sqs:::q",
                            "arn:aws:lambda:::q", "arn:minio:sns::q:kafka", "arn:aws:sqs:::%"})
        EXPECT_EQ(code_for(rule(arn)), "InvalidArgument") << arn;
    EXPECT_EQ(code_for(rule("arn:minio:sqs::1:nats")), "NotImplemented");
    EXPECT_EQ(code_for("<EventBridgeConfiguration/>"), "NotImplemented");
    EXPECT_EQ(code_for("<Other/>"), "MalformedXML");
}

TEST(Notifications, FiltersAreReadAsEachStoreReadsThem) {
    const std::string filters = filter("Prefix", "a+b%3D*") + filter("suffix", "*.jpg");
    const auto rules = parse(rule(kAmazon, filters) + rule(kMinio, filters)).value();
    EXPECT_EQ(rules[0].prefix + "|" + rules[0].suffix, "a b=*|*.jpg");
    EXPECT_EQ(rules[1].prefix + "|" + rules[1].suffix, "a+b%3D|.jpg");
    const auto again = read_notifications(notifications_document(rules).finish()).value();
    EXPECT_EQ(again.at(0).given_prefix, "a+b%3D*");
    EXPECT_EQ(again.at(1).arn, kMinio);
    EXPECT_EQ(code_for(rule(kMinio, filter("prefix", "a*b"))), "NotImplemented");
    for (const std::string& wrong : {filter("infix", "a"), filters + filter("prefix", "b"),
                                     filter("prefix", std::string(1025, 'a'))})
        EXPECT_EQ(code_for(rule(kAmazon, wrong)), "InvalidArgument");
}

TEST(Notifications, AmazonRefusesOverlapsAndMinioOnlyRepetitions) {
    const std::string images = rule(kAmazon, filter("prefix", "images"));
    EXPECT_EQ(code_for(images + rule("arn:aws:sns:::t", "", "ObjectCreated:Put")),
              "InvalidArgument");
    EXPECT_EQ(code_for(images + rule(kAmazon, filter("suffix", ".jpg"))), "InvalidArgument");
    EXPECT_EQ(code_for(images + rule(kAmazon, filter("prefix", "logs"))), "");
    EXPECT_EQ(code_for(images + rule(kAmazon, "", "ObjectRemoved:*")), "");
    EXPECT_EQ(
        code_for(rule(kAmazon, "", "ObjectCreated:Put") + rule(kAmazon, "", "ObjectCreated:Copy")),
        "");
    EXPECT_EQ(code_for(rule(kMinio) + rule("arn:minio:sqs::other:amqp")), "");
    EXPECT_EQ(code_for(rule(kMinio) + rule(kMinio)), "InvalidArgument");
}

TEST(Notifications, RulesAreCountedAndHaveDistinctIds) {
    const std::string named = rule(kAmazon, "", "ObjectRemoved:*", "rule-1");
    EXPECT_EQ(parse(rule(kAmazon) + named).value().at(0).id, "rule-2");
    EXPECT_EQ(code_for(rule(kMinio, "", "ObjectCreated:*", "rule-1") + named), "InvalidArgument");
    std::string rules;
    for (size_t i = 0; i < kEventRulesMax; ++i)
        rules += rule(kAmazon, filter("prefix", std::to_string(i) + "/"));
    EXPECT_EQ(code_for(rules), "");
    EXPECT_TRUE(parse(rules + named).error().message.contains("s3-event-rules-max"));
}

}  // namespace
}  // namespace asterias::s3::notifications_test
