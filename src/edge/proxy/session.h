// edge/proxy/session.h: one connection of the proxy port. It reads a request, hands it to a
// Passage, and frames the response. The next request is read when that response has been sent.
// If the first request is the preface of HTTP/2, an Http2Session takes over.
// Threading: one shard.
#pragma once

#include "edge/proxy/http2/session.h"
#include "edge/proxy/passage.h"

namespace asterias::edge_proxy {

class Session final : public Guest, private port::ConnectionHandler, private Outlet {
public:
    Session(ProxyParts& parts, uint64_t id, std::unique_ptr<port::Connection> connection,
            const Listener& listener);
    ~Session() override;

    std::optional<edge::Sighting> sighting() const override {
        return edge::Sighting{
            connection_->peer(),
            began_,
            {},
            {},
            (http2_ ? "HTTP/2 at the listener " : "HTTP/1 at the listener ") + listener_.name};
    }
    bool is_idle() const override {
        return http2_ ? http2_->is_idle() : stage_ == Stage::Head && connection_->unsent() == 0;
    }
    void finish() override;
    void review() override;

private:
    enum class Stage : uint8_t {
        Head,
        Working,
        Tunnel,   // the connection was upgraded to WebSocket
        Sending,  // the response is complete, but the client has not read it yet
        Http2,
        Ended,
    };

    port::Consumed on_data(const Bytes& available) override;
    void on_end_of_stream() override;
    void on_closed(const Error& why) override { http2_ ? http2_->on_closed(why) : end(); }
    void on_drained() override;
    // read_head() and read_body() return false if they need more bytes or have to wait.
    bool read_head(const Bytes& input, size_t& at);
    bool read_body(const Bytes& input, size_t& at);
    void reject(const http::Refusal& refusal);

    void begin_answer(std::string& head, int status, std::optional<uint64_t> length) override;
    bool send_piece(const Bytes& piece) override;
    void set_trailers(std::string lines) override { trailers_ = std::move(lines); }
    void end_answer() override;
    void break_off() override;
    void end_tunnel_output() override { connection_->end_output(); }
    void read_on() override;

    void go_on();
    void on_time();
    void end();

    ProxyParts& parts_;
    const uint64_t id_;
    const Instant began_ = parts_.now();
    const std::unique_ptr<port::Connection> connection_;
    const Listener& listener_;
    std::unique_ptr<Http2Session> http2_;
    Passage passage_;
    Stage stage_ = Stage::Head;
    http::ServerConnection http_;
    std::string trailers_;
    Deadline timer_;
    size_t last_unsent_ = 0;
    bool is_first_ = true, is_shrunk_ = true, has_client_ended_ = false;
};

}  // namespace asterias::edge_proxy
