// edge/proxy/tunnel.h: one connection of a TCP route. Each side can stop sending and continue to
// read. Threading: one shard.
#pragma once

#include "edge/proxy/exchange.h"

namespace asterias::edge_proxy {

class Tunnel final : public Guest, private port::ConnectionHandler, private Receiver {
public:
    Tunnel(ProxyParts& parts, uint64_t id, std::unique_ptr<port::Connection> connection,
           RoutePtr route);
    ~Tunnel() override;

    std::optional<edge::Sighting> sighting() const override {
        return edge::Sighting{
            connection_->peer(), began_, {}, {}, "TCP port " + std::to_string(route_->port)};
    }
    // A tunnel has no request boundary to wait for, so it ends at once.
    void finish() override { end(); }

private:
    void connect();
    port::Consumed on_data(const Bytes& available) override;
    void on_end_of_stream() override { exchange_.end_request(); }
    void on_closed(const Error&) override { end(); }
    void on_drained() override;

    void on_head(const http::Message&, std::string_view) override;
    void on_piece(const Bytes& piece) override;
    void on_half_closed() override { connection_->end_output(); }
    void on_room() override { connection_->pause_reading(false); }
    void on_end() override;
    void on_failure(const Refusal& refusal) override;
    void refuse(std::string_view cause);
    void end();

    ProxyParts& parts_;
    const uint64_t id_;
    const Instant began_ = parts_.now();
    const std::unique_ptr<port::Connection> connection_;
    const RoutePtr route_;
    const std::string address_;
    Exchange exchange_{parts_, *this};
    std::unique_ptr<Access> access_;  // only for an access log in JSON
    bool is_flushing_ = false, has_ended_ = false;
    edge::Timer patience_{parts_.shard};
    edge::Anchor<Tunnel> anchor_{*this};
};

}  // namespace asterias::edge_proxy
