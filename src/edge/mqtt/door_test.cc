// Tests the door's timeouts, and what an MQTT client receives for each class of store error.
#include "edge/mqtt/door.h"

#include <gtest/gtest.h>

#include "base/big_endian.h"
#include "edge/mqtt/parts.h"
#include "edge/shared/door_test_bench.h"

namespace asterias::edge_mqtt::door_test {
namespace {

// Requires: the body is shorter than 128 bytes.
std::string packet(Type type, int flags, const std::string& body) {
    return big_endian(std::to_underlying(type) << 4 | flags, 1) + big_endian(body.size(), 1) + body;
}
std::string text(const std::string& value) { return big_endian(value.size(), 2) + value; }

// Returns the type and reason code of the first packet, which must be a PUBACK or DISCONNECT.
std::pair<Type, Reason> verdict_in(const std::string& bytes) {
    const mqtt::Frame frame = mqtt::read_frame(Bytes::copy(bytes), 0, false).value();
    const size_t at = frame.type == Type::PubAck ? 2 : 0;
    return {frame.type,
            at < frame.body.size() ? static_cast<Reason>(frame.body[at]) : Reason::Success};
}

struct MqttDoorTest : edge::DoorBench {
    MqttDoorTest() {
        about.messages = &host->own<edge::FakeMessages>();
        store.script = std::bind_front(&MqttDoorTest::play, this);
    }

    kv::Reply play(const kv::Command& command) {
        const auto call = static_cast<mqtt::Call>(command.number);
        if (is_cut_off) return kv::Reply::error(execute::kClusterDown);
        if (call == mqtt::Call::Fetch && !inbox.empty()) return next_page(command);
        if (call != mqtt::Call::Orders && call != mqtt::Call::FrugalOrders)
            return kv::Reply::bulk(members::encode(mqtt::Pages{{mqtt::Page()}}));
        mqtt::MqttOutcome outcome{.session = 1};
        const auto orders = members::decode<mqtt::MqttRequestBatch>(command.values[0]);
        if (orders.value().steps[0].verb == Verb::Publish) {
            attempts.push_back(command.values[0].str());
            if (attempts.size() <= errors.size())
                return kv::Reply::error(errors[attempts.size() - 1]);
            if (call == mqtt::Call::FrugalOrders) outcome.reason = Reason::QuotaExceeded;
        }
        return kv::Reply::bulk(members::encode(mqtt::Report{{outcome}}));
    }

    // A page has one message.
    kv::Reply next_page(const kv::Command& command) const {
        mqtt::Pages all;
        const auto fetch = members::decode<mqtt::Fetch>(command.values[0]).value();
        for (const mqtt::Want& want : fetch.wants) {
            const auto next = inbox.lower_bound(want.from);
            all.pages.push_back({.has_more = next != inbox.end(), .end = want.from});
            if (next == inbox.end() || want.count == 0) continue;
            all.pages.back().end = next->first + 1;
            all.pages.back().deliveries.push_back({next->first,
                                                   mqtt::Delivery::State::Repeated,
                                                   {.qos = next->second},
                                                   {Bytes::literal("t")}});
        }
        return kv::Reply::bulk(members::encode(all));
    }
    // A message of next_page(), as a client of version 4 receives it.
    static std::string delivered(int qos, int id) {
        return packet(Type::Publish, 8 | qos << 1, text("t") + big_endian(id, 2));
    }

    // Opens the door and connects a client. Version 4 means MQTT 3.1.1.
    void begin(int version = 5, int keep_alive_seconds = 0) {
        no_properties.assign(version == 5, '\0');
        open(make_door);
        client = &connect();
        const std::string terms =
            big_endian(version, 1) + "\x02" + big_endian(keep_alive_seconds, 2);
        say(*client, packet(Type::Connect, 0, text("MQTT") + terms + no_properties + text("c")));
        EXPECT_EQ(client->received.at(3), 0) << "the code of the CONNACK";
        client->received.erase(0, 2 + client->received[1]);
    }

    // Publishes with QoS 1. The store answers the first attempts with `first_errors`.
    std::string publish(std::vector<std::string_view> first_errors) {
        errors = std::move(first_errors);
        attempts.clear();
        say(*client, packet(Type::Publish, 2, text("t") + big_endian(1, 2) + no_properties),
            seconds(1));
        return std::exchange(client->received, {});
    }

    sim::Collector* client = nullptr;
    std::string no_properties;
    bool is_cut_off = false;
    std::map<uint64_t, uint8_t> inbox;  // the QoS of each entry
    std::vector<std::string_view> errors;
    std::vector<std::string> attempts;  // the commands that carried the last message
};

// The store recognises a repeated command by its sequence number.
TEST_F(MqttDoorTest, ACommandThatFailsOrIsInDoubtIsRepeatedUnchanged) {
    begin();
    EXPECT_EQ(verdict_in(publish({execute::kTryAgain, execute::kUnknown, execute::kClusterDown})),
              std::pair(Type::PubAck, Reason::Success));
    EXPECT_EQ(attempts, std::vector(4, attempts.at(0)));
}

TEST_F(MqttDoorTest, AFullDiskOrQuotaRefusesTheMessageAndKeepsTheConnection) {
    begin();
    for (const std::string_view full : {std::string_view(execute::kDiskFull), edge::kQuotaError})
        EXPECT_EQ(verdict_in(publish({full})), std::pair(Type::PubAck, Reason::QuotaExceeded))
            << full;
    EXPECT_EQ(verdict_in(publish({})), std::pair(Type::PubAck, Reason::Success));
}

// Before version 5, a PUBACK always means success.
TEST_F(MqttDoorTest, AFullDiskClosesAnOlderClientWithoutAnAcknowledgement) {
    begin(4);
    EXPECT_EQ(publish({execute::kDiskFull}), "");
    EXPECT_TRUE(client->ended);
}

// A PUBACK with an error would tell the client that the message is not stored.
TEST_F(MqttDoorTest, ARefusalAfterAnUnknownOutcomeClosesTheConnection) {
    begin();
    EXPECT_EQ(verdict_in(publish({execute::kUnknown, execute::kTooLarge})),
              std::pair(Type::Disconnect, Reason::Busy));
    EXPECT_TRUE(client->ended);
}

TEST_F(MqttDoorTest, AMessageWithoutTheRightDoesNotReachTheStore) {
    forbid_all_names();
    begin();
    EXPECT_EQ(verdict_in(publish({})), std::pair(Type::PubAck, Reason::NotAuthorized));
    EXPECT_TRUE(attempts.empty());
}

TEST_F(MqttDoorTest, ConnectionsAreClosedWhenTheLeaseCannotBeRenewed) {
    begin();
    is_cut_off = true;
    world.run_for(mqtt::kGatewayLeaseTime - seconds(1));
    EXPECT_FALSE(client->ended);
    world.run_for(seconds(1));
    EXPECT_EQ(verdict_in(client->received), std::pair(Type::Disconnect, Reason::Busy));
    EXPECT_TRUE(log.all.contains("mqtt-lease-timeout")) << log.all;
}

// MQTT 5.0, section 3.1.2.10.
TEST_F(MqttDoorTest, ASilentClientIsClosedAfterOneAndAHalfKeepAliveTimes) {
    begin(5, 60);
    world.run_for(seconds(89));
    EXPECT_FALSE(client->ended);
    world.run_for(seconds(2));
    EXPECT_EQ(verdict_in(client->received), std::pair(Type::Disconnect, Reason::KeepAliveTimeout));
}

TEST_F(MqttDoorTest, AnUnfinishedConnectTimesOutAlthoughBytesArrive) {
    open(make_door);
    auto& slow = connect();
    say(slow, "\x10", kConnectTime - seconds(1));
    EXPECT_FALSE(slow.ended);
    say(slow, "\x0c", seconds(2));
    EXPECT_TRUE(slow.ended);
    EXPECT_TRUE(log.all.contains("mqtt-connect-timeout")) << log.all;
}

TEST_F(MqttDoorTest, AnUnacknowledgedMessageStopsNoLaterOnesAndKeepsItsPacketId) {
    inbox = {{4, 1}, {9000, 2}, {4 + 65'535, 1}, {5 + 65'535, 1}};
    begin(4);
    world.run_for(2 * kPacketIdTime);
    EXPECT_EQ(client->received,
              delivered(1, 5) + delivered(2, 9001) + delivered(1, 4) + delivered(1, 6));
    EXPECT_FALSE(client->ended);
}

TEST_F(MqttDoorTest, AMessageOfQos2WaitsForItsOwnPacketIdButNotInSilence) {
    inbox = {{4, 1}, {4 + 65'535, 2}, {4 + 2 * 65'535, 2}};
    begin(4);
    world.run_for(kPacketIdTime / 2);
    EXPECT_EQ(std::exchange(client->received, {}), delivered(1, 5));
    say(*client, packet(Type::PubAck, 0, big_endian(5, 2)), kPacketIdTime - seconds(1));
    EXPECT_EQ(client->received, delivered(2, 5));
    EXPECT_FALSE(client->ended);
    world.run_for(seconds(2));
    EXPECT_TRUE(client->ended);
    EXPECT_TRUE(log.all.contains("mqtt-packet-id-timeout")) << log.all;
}

}  // namespace
}  // namespace asterias::edge_mqtt::door_test
