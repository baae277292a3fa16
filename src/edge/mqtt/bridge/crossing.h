// edge/mqtt/bridge/crossing.h: one connection of a bridge, from its start to its failure. It is a
// client of both brokers, and passes each PUBLISH and each acknowledgement to the other side with
// its packet id. So it stores nothing, and the two sessions keep the promises of QoS 1 and 2.
// 1. A sender gets its acknowledgement only from the receiver, unless the message is dropped.
// 2. Both connections end together, so both brokers repeat what was not acknowledged.
// 3. The local session comes first. A node that has lost it can read no further message.
// Threading: one shard. It must not be destroyed inside a call of `changed`.
#pragma once

#include <set>

#include "edge/mqtt/connection.h"
#include "edge/mqtt/transport.h"
#include "facet/mqtt/bridge_calls.h"
#include "port/scope.h"
#include "proto/mqtt/client.h"

namespace asterias::edge_mqtt {

// The connection of a bridge to its own cluster. It is a client of MQTT 5 like any other, whose
// bytes pass through memory instead of a socket.
// Threading: one shard. It must not be destroyed inside a call of its owner.
class Inlet {
public:
    class Owner {
    public:
        // Whole packets, all of which the owner must take.
        virtual void on_local_packets(const Bytes& packets) = 0;
        virtual void on_local_end() = 0;
        // The cluster takes no packets for now, or takes them again.
        virtual void on_local_pause(bool paused) = 0;
        // The cluster holds messages back while the other broker has not read these bytes.
        virtual size_t unsent_to_remote() const = 0;
        virtual void drain_remote_to(size_t bytes) = 0;

    protected:
        ~Owner() = default;
    };

    // Resumes the session of the bridge. The first packet for the owner is the CONNACK.
    Inlet(MqttParts& parts, Owner& owner, const mqtt::StoredBridge& stored);

    // No stored message is delivered before this call, and at most `in_flight_max` at a time after.
    void open(uint16_t in_flight_max);
    void send(const Bytes& packets);
    // Must be called twice a second, and when the other broker has read its bytes.
    void tick() { connection_->tick(); }
    // The session goes offline after the packets that were sent.
    void end();

private:
    class Pipe;

    Pipe* pipe_ = nullptr;  // the connection owns it
    std::optional<Connection> connection_;
};

struct BridgeMetrics {
    explicit BridgeMetrics(Registry& registry);

    Counter &received, &sent, &dropped, &failures;
    Gauge &connected, &disconnected;
};

class Crossing final : private Inlet::Owner, private port::ConnectionHandler {
public:
    // The references outlive the crossing. It updates `stored.state` and `was_refused`.
    struct Plan {
        MqttParts& parts;
        BridgeMetrics& metrics;
        port::Scope& scope;
        mqtt::StoredBridge& stored;
        // True from a refusal of the other broker until it accepts a message.
        bool& was_refused;
        mqtt::Broker broker;
        // Called when the bridge is connected, and when the crossing has ended.
        std::function<void()> changed;
        // If true, it only deletes the session and the state of the bridge at the other broker.
        bool is_farewell = false;
    };
    explicit Crossing(Plan plan);

    bool has_ended() const { return stage_ == Stage::Ended; }
    // Twice a second.
    void tick();

private:
    using Side = mqtt::Side;
    enum class Stage : uint8_t { Resuming, Dialing, Greeting, Subscribing, Open, Ended };

    void on_local_packets(const Bytes& packets) override;
    void on_local_end() override;
    void on_local_pause(bool paused) override;
    size_t unsent_to_remote() const override { return socket_ ? socket_->unsent() : 0; }
    void drain_remote_to(size_t bytes) override;
    port::Consumed on_data(const Bytes& available) override;
    void on_end_of_stream() override;
    void on_closed(const Error& why) override { end(why.context); }
    void on_drained() override;

    void begin_dial();
    // The network outlives the task.
    static port::Task<> dial(edge::Weak<Crossing> weak, port::Net& net, port::Address address);
    void greet(std::unique_ptr<port::Connection> socket);
    void on_remote_connack(const mqtt::Verdict& verdict);
    void subscribe_here();
    void open_inlet();
    void end(const std::string& why);

    port::Consumed take_packets(Side from, const Bytes& input);
    Checked<> take(Side from, const mqtt::Frame& frame);
    void take_verdict(Side from, Type type, const mqtt::Verdict& verdict);
    void pass_message(Side from, mqtt::Publish publish);
    void pass_ack(Side from, Type type, const mqtt::Ack& ack);
    void drop(Side from, uint8_t qos, uint16_t id, std::string_view why);
    void count_drop(Side from, std::string_view why);
    mqtt::Replies replies_to(Side side);
    void send_to_cluster();

    Plan plan_;
    const mqtt::Bridge& bridge_ = plan_.stored.bridge;
    mqtt::BridgeState& state_ = plan_.stored.state;
    Stage stage_ = Stage::Resuming;
    mqtt::Terms local_terms_, remote_terms_;
    mqtt::Verdict welcome_;  // the CONNACK of the other broker
    std::unique_ptr<port::Connection> socket_;
    Chain for_cluster_;
    std::set<uint16_t> own_releases_;  // packet ids whose PUBCOMP the other broker does not await
    size_t skipped_bytes_ = 0;         // that remain of a message that is too large
    // Time is counted in ticks, so that a node that stood still does not blame the other broker.
    uint32_t silent_ticks_ = 0, ticks_since_ping_ = 0;
    bool is_paused_ = false;
    std::optional<Inlet> inlet_;
    edge::Anchor<Crossing> anchor_{*this};
};

}  // namespace asterias::edge_mqtt
