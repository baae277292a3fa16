// edge/mqtt/bridge/inlet.h: the connection of a bridge to its own cluster. It is a client of MQTT 5
// like any other, whose bytes pass through memory instead of a socket.
// Threading: one shard. It must not be destroyed inside a call of its owner.
#pragma once

#include "edge/mqtt/connection.h"
#include "edge/mqtt/inflow.h"
#include "facet/mqtt/bridge_calls.h"

namespace asterias::edge_mqtt {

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

}  // namespace asterias::edge_mqtt
