// edge/mqtt/transport.h: carries the packets of one client, directly or in WebSocket frames.
// 1. The first byte decides: an HTTP request begins with the G of GET, which no CONNECT does.
// 2. The methods keep the promises of port::Connection. A pause reaches the socket, so a WebSocket
//    has the back-pressure of a plain connection.
// Threading: one shard. Reference: MQTT 5, section 6.
#pragma once

#include "edge/mqtt/parts.h"
#include "edge/shared/lifetime.h"
#include "port/net.h"

namespace asterias::edge_mqtt {

// The input of a port::Connection that is no socket. It shows bytes to the handler by the rules of
// port/net.h, and reports the end after them. The owner bounds the bytes, by pausing its own
// source. Threading: one shard.
class Inflow {
public:
    // The handler outlives this object, and does not destroy it inside a call.
    Inflow(port::Shard& shard, port::ConnectionHandler& handler)
        : shard_(shard), handler_(&handler) {}

    // The owner appends here, and then calls show().
    BytesBuilder& fresh() { return fresh_; }
    void show();
    // No further bytes follow. `report` is called after the handler has seen all.
    void end(port::Callback report);
    void pause(bool paused);
    // The handler is not called any more.
    void stop() { handler_ = nullptr; }

private:
    port::Shard& shard_;
    port::ConnectionHandler* handler_;
    Bytes rest_;  // shown, and not consumed
    BytesBuilder fresh_;
    size_t wanted_ = 0;
    port::Callback report_end_;
    bool is_paused_ = false, shows_again_ = false, has_ended_ = false;
    edge::Anchor<Inflow> anchor_{*this};
};

class Transport final : private port::ConnectionHandler {
public:
    // `fail` is called in place of on_end_of_stream() after a bad request or frame.
    Transport(MqttParts& parts, std::unique_ptr<port::Connection> socket,
              std::function<void(const Fault&)> fail);
    ~Transport() override;

    void start(port::ConnectionHandler& handler);
    Chain& out();
    size_t unsent() const;
    void pause_reading(bool paused);
    void drain_to(size_t bytes);
    void close_after_flush();
    const port::PeerIdentity& peer() const { return socket_->peer(); }

    // Whether the client is a web page that this node has no reason to trust.
    bool is_foreign_page() const;

private:
    struct Web;

    port::Consumed on_data(const Bytes& available) override;
    void on_end_of_stream() override;
    void on_closed(const Error& why) override;
    void on_drained() override { handler_->on_drained(); }

    size_t take_request(std::string_view input);
    void take_frames(std::string_view input, size_t& at);
    void send_frames();

    MqttParts& parts_;
    const std::unique_ptr<port::Connection> socket_;
    const std::function<void(const Fault&)> fail_;
    port::ConnectionHandler* handler_ = nullptr;
    bool has_begun_ = false;
    std::unique_ptr<Web> web_;  // null for a plain connection
};

}  // namespace asterias::edge_mqtt
