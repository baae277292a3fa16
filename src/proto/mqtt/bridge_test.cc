// Tests the settings of bridges, and their mapping of topics.
#include "proto/mqtt/bridge.h"

#include <gtest/gtest.h>

namespace asterias::mqtt::bridge_test {
namespace {

Result<Bridge> bridge_with(const std::string& lines) {
    return read_bridge("b", "address broker.test\n" + lines);
}

TEST(MqttBridge, ASectionEndsAtTheNextConnection) {
    const std::string file =
        "persistence true\nconnection a\naddress a.test\n\nconnection b\r\n# topic c\n"
        "addresses b.test:8883 ::1:1884\r\n topic # both 2\nremote_username u\n"
        "remote_password two words\ncleansession true\nlog_dest none\nconnection c\ntopic d\n";
    const Bridge bridge = read_bridge("b", bridge_section(file, "b").value()).value();
    EXPECT_EQ(bridge.brokers.at(0).port, 8883);
    EXPECT_EQ(bridge.brokers.at(1).host, "::1");
    ASSERT_EQ(bridge.topics.size(), 1u);
    EXPECT_EQ(bridge.topics[0].describe(), "# both 2");
    EXPECT_EQ(bridge.password, "two words");
    EXPECT_TRUE(bridge.is_clean_here);
    EXPECT_FALSE(bridge_section(file, "d"));
}

TEST(MqttBridge, APrefixIsReplacedInTheDirectionOfItsLine) {
    const Bridge bridge =
        bridge_with("topic # both 1 l/ r/\ntopic \"\" in 0 one other\ntopic up/+ out 0 \"\" s/")
            .value();
    EXPECT_EQ(bridge.mapped(Side::Local, "l/a/b"), "r/a/b");
    EXPECT_EQ(bridge.mapped(Side::Remote, "r/a"), "l/a");
    EXPECT_EQ(bridge.mapped(Side::Remote, "r"), "l");
    EXPECT_EQ(bridge.mapped(Side::Remote, "other"), "one");
    EXPECT_EQ(bridge.mapped(Side::Local, "up/x"), "s/up/x");
    EXPECT_EQ(bridge.mapped(Side::Local, "one"), std::nullopt);
    EXPECT_EQ(bridge.mapped(Side::Remote, "s/up/x"), std::nullopt);
}

TEST(MqttBridge, WhatWouldNotBeCarriedOutIsRefused) {
    EXPECT_TRUE(bridge_with("topic a\nbridge_insecure false\nrestart_timeout 5"));
    for (const char* line :
         {"bridge_insecure true", "bridge_psk 00", "local_username u", "start_type once",
          "topic a sideways", "topic a in 3", "topic # in 0 a b", "topic \"\" in 0 a",
          "topic a in 0 +/ b/", "topic $share/g/a in", "remote_password p", "cleansession yes",
          "address mqtt://a", "bridge_certfile c", "remote_clientid a+b"})
        EXPECT_FALSE(bridge_with("topic a\n" + std::string(line))) << line;
}

}  // namespace
}  // namespace asterias::mqtt::bridge_test
