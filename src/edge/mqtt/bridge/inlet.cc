#include "edge/mqtt/bridge/inlet.h"

#include "edge/shared/gateway.h"

namespace asterias::edge_mqtt {

class Inlet::Pipe final : public port::Connection {
public:
    Pipe(port::Shard& shard, Owner& owner) : shard_(shard), owner_(owner) {}

    void start(port::ConnectionHandler& handler) override {
        handler_ = &handler;
        inflow_.emplace(shard_, handler);
    }
    Chain& out() override {
        pass_on_later();
        return out_;
    }
    size_t unsent() const override { return out_.size() + owner_.unsent_to_remote(); }
    void pause_reading(bool paused) override {
        inflow_->pause(paused);
        owner_.on_local_pause(paused);
    }
    void drain_to(size_t bytes) override { owner_.drain_remote_to(bytes); }
    void end_output() override { close_after_flush(); }
    void close_after_flush() override {
        is_closed_ = true;
        inflow_->stop();
        pass_on_later();
    }
    const port::PeerIdentity& peer() const override { return peer_; }

    void receive(const Bytes& packets) {
        if (is_closed_) return;
        inflow_->fresh().append(packets.view());
        inflow_->show();
    }
    void receive_end() {
        inflow_->end([this] { handler_->on_end_of_stream(); });
    }

private:
    void pass_on_later() {
        if (std::exchange(will_pass_on_, true)) return;
        shard_.post([self = anchor_.weak()] {
            if (self.get()) self.get()->pass_on();
        });
    }
    void pass_on() {
        will_pass_on_ = false;
        const bool is_last = is_closed_;
        const Bytes packets = out_.flatten();
        out_.clear();
        owner_.on_local_packets(packets);
        if (is_last) owner_.on_local_end();
    }

    port::Shard& shard_;
    Owner& owner_;
    const port::PeerIdentity peer_{.name = "a bridge", .address = "a bridge"};
    port::ConnectionHandler* handler_ = nullptr;
    std::optional<Inflow> inflow_;
    Chain out_;
    bool will_pass_on_ = false, is_closed_ = false;
    edge::Anchor<Pipe> anchor_{*this};
};

Inlet::Inlet(MqttParts& parts, Owner& owner, const mqtt::StoredBridge& stored) {
    auto pipe = std::make_unique<Pipe>(parts.gateway.shard, owner);
    pipe_ = pipe.get();
    connection_.emplace(parts, std::move(pipe), [] {});
    connection_->terms = {.version = mqtt::Version::V5, .receive_max = 0, .is_bridge = true};
    const bool is_clean = stored.bridge.is_clean_here;
    connection_->admit({.client = mqtt::client_of_bridge(stored.bridge.name),
                        .is_clean = is_clean,
                        .expiry_s = is_clean ? 0 : mqtt::kNeverExpires},
                       edge::User{mqtt::user_of_bridge(stored.serial)});
}

void Inlet::open(uint16_t in_flight_max) {
    connection_->terms.receive_max = in_flight_max;
    tick();
}

void Inlet::send(const Bytes& packets) { pipe_->receive(packets); }

void Inlet::end() { pipe_->receive_end(); }

}  // namespace asterias::edge_mqtt
