// Tests the AMQP door's timeouts, and what a client receives after each class of store error.
#include "edge/amqp/door.h"

#include <gtest/gtest.h>

#include "edge/amqp/line.h"
#include "edge/shared/door_test_bench.h"

namespace asterias::edge_amqp::door_test {
namespace {

using amqp::Code, amqp::Method, amqp::method;
using Methods = std::vector<Method>;

std::string frame(uint16_t channel, const amqp::Writer& payload,
                  amqp::FrameType type = amqp::FrameType::Method) {
    amqp::Writer out;
    out.u8(std::to_underlying(type)).u16(channel).long_text(payload.view());
    return out.u8(0xCE).take().str();
}

struct AmqpDoorTest : edge::DoorBench {
    kv::Reply play(const kv::Command& command) {
        const auto call = static_cast<queue::Call>(command.number);
        if (is_cut_off) return kv::Reply::error(execute::kClusterDown);
        if (call < queue::Call::Orders || call > queue::Call::Fetch) return kv::Reply::ok();
        if (call == queue::Call::GrowingOrders) {
            attempts.push_back(command.values[0].str());
            if (attempts.size() <= errors.size())
                return kv::Reply::error(errors[attempts.size() - 1]);
        }
        const auto orders = queue::decode<queue::QueueRequestBatch>(command.values[0]);
        return kv::Reply::bulk(queue::encode(queue::Report{orders.value().steps.size()}));
    }

    // Opens a connection, and its channel 1 with confirms.
    void begin(uint16_t heartbeat_seconds = 0) {
        store.script = std::bind_front(&AmqpDoorTest::play, this);
        open(make_door, port_options);
        client = &connect();
        const Bytes wishes =
            amqp::write_table({amqp::Field::of_boolean("connection.blocked", true)});
        const Bytes properties = amqp::write_table({{Bytes::literal("capabilities"), 'F', wishes}});
        amqp::Writer login = method(Method::ConnectionStartOk);
        login.long_text(properties.view()).short_text("EXTERNAL").long_text("").short_text("");
        say(*client,
            std::string(amqp::kProtocolHeader) + frame(0, login) +
                frame(0, method(Method::ConnectionTuneOk).u16(0).u32(0).u16(heartbeat_seconds)) +
                frame(0, method(Method::ConnectionOpen).short_text("/").u16(0)) +
                frame(1, method(Method::ChannelOpen).u8(0)) +
                frame(1, method(Method::ConfirmSelect).u8(0)));
        EXPECT_TRUE(std::ranges::count(received(), Method::ConfirmSelectOk));
    }

    // Publishes a message. The store fails the first attempts with `first_errors`, then succeeds.
    Methods publish(std::vector<std::string_view> first_errors) {
        errors = std::move(first_errors);
        attempts.clear();
        say(*client,
            frame(1, method(Method::BasicPublish).u16(0).short_text("").short_text("q").u8(0)) +
                frame(1, amqp::Writer().u16(amqp::kBasicClass).u16(0).u64(0).u16(0),
                      amqp::FrameType::Header),
            seconds(1));
        return received();
    }

    // Returns the methods that the client has received since the last call.
    Methods received() {
        Methods methods;
        for (Bytes rest = Bytes::copy(std::exchange(client->received, {})); !rest.empty();) {
            const amqp::Frame one = amqp::read_frame(rest, 0, kFrameBytesMax).value();
            rest = rest.suffix(one.bytes);
            if (one.type != amqp::FrameType::Method) continue;
            amqp::Reader in(one.payload);
            const Method id = methods.emplace_back(static_cast<Method>(in.u32()));
            if (id == Method::ConnectionClose || id == Method::ChannelClose)
                close_code = static_cast<Code>(in.u16());
        }
        return methods;
    }

    Options port_options;
    sim::Collector* client = nullptr;
    Code close_code = Code::Success;
    bool is_cut_off = false;
    std::vector<std::string_view> errors;
    std::vector<std::string> attempts;  // the commands that have carried the last message
};

TEST_F(AmqpDoorTest, AMessageThatWasNotStoredIsSentAgainAndConfirmed) {
    begin();
    EXPECT_EQ(publish({execute::kTryAgain, execute::kClusterDown}), Methods{Method::BasicAck});
    EXPECT_EQ(attempts.size(), 3u);
}

TEST_F(AmqpDoorTest, AMessageWaitsForTheEndOfARestore) {
    begin();
    EXPECT_EQ(publish({edge::kLoadingError, edge::kLoadingError}), Methods{Method::BasicAck});
    EXPECT_EQ(attempts.size(), 3u);
}

// The store recognises a repetition by its sequence number.
TEST_F(AmqpDoorTest, ACommandInDoubtIsRepeatedUnchanged) {
    begin();
    EXPECT_EQ(publish({execute::kUnknown, execute::kTryAgain}), Methods{Method::BasicAck});
    EXPECT_EQ(attempts, std::vector(3, attempts.at(0)));
}

TEST_F(AmqpDoorTest, ARefusalClosesTheChannel) {
    begin();
    EXPECT_EQ(publish({execute::kTryAgain, execute::kTooLarge}), Methods{Method::ChannelClose});
    EXPECT_EQ(close_code, Code::PreconditionFailed);
}

// A closed channel would tell the client that the message is not stored.
TEST_F(AmqpDoorTest, ARefusalAfterAnUnknownOutcomeClosesTheConnection) {
    begin();
    EXPECT_EQ(publish({execute::kUnknown, execute::kTooLarge}), Methods{Method::ConnectionClose});
    EXPECT_EQ(std::to_underlying(close_code), 320);
}

TEST_F(AmqpDoorTest, AFullDiskOrQuotaBlocksThePublisherUntilThereIsRoom) {
    begin();
    const Methods expected{Method::ConnectionBlocked, Method::ConnectionUnblocked,
                           Method::BasicAck};
    for (const std::string_view full : {std::string_view(execute::kDiskFull), edge::kQuotaError})
        EXPECT_EQ(publish({full, full}), expected) << full;
}

TEST_F(AmqpDoorTest, AMessageWithoutTheRightDoesNotReachTheStore) {
    forbid_all_names();
    begin();
    EXPECT_EQ(publish({}), Methods{Method::ChannelClose});
    EXPECT_EQ(close_code, Code::AccessRefused);
    EXPECT_TRUE(attempts.empty());
}

TEST_F(AmqpDoorTest, ConnectionsAreClosedWhenTheLeaseCannotBeRenewed) {
    begin();
    is_cut_off = true;
    world.run_for(queue::kGatewayLeaseTime - seconds(1));
    EXPECT_EQ(received(), Methods{});
    world.run_for(seconds(1));
    EXPECT_EQ(received(), Methods{Method::ConnectionClose});
    EXPECT_EQ(close_code, Code::ConnectionForced);
}

TEST_F(AmqpDoorTest, ALongerLeaseKeepsConnectionsThroughALongerOutage) {
    port_options.lease = seconds(30);
    begin();
    is_cut_off = true;
    world.run_for(seconds(29));
    EXPECT_EQ(received(), Methods{});
    world.run_for(seconds(1));
    EXPECT_EQ(received(), Methods{Method::ConnectionClose});
}

TEST_F(AmqpDoorTest, AClientIsClosedAfterTwoMissingHeartbeats) {
    begin(30);
    world.run_for(seconds(59));
    EXPECT_FALSE(client->ended);
    world.run_for(seconds(2));
    EXPECT_TRUE(client->ended);
}

TEST_F(AmqpDoorTest, AnUnfinishedHandshakeTimesOut) {
    open(make_door);
    auto& slow = connect();
    say(slow, std::string(amqp::kProtocolHeader), kHandshakeTime - seconds(1));
    EXPECT_FALSE(slow.ended);
    world.run_for(seconds(2));
    EXPECT_TRUE(slow.ended);
}

}  // namespace
}  // namespace asterias::edge_amqp::door_test
