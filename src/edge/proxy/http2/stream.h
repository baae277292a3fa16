// edge/proxy/http2/stream.h: one request of a client that speaks HTTP/2. It has a Passage of its
// own, and so meets the same interceptors as a request of HTTP/1.1. Threading: one shard.
#pragma once

#include "edge/proxy/http2/multiplexer.h"
#include "edge/proxy/passage.h"

namespace asterias::edge_proxy {

class ClientStream final : private Outlet {
public:
    ClientStream(ProxyParts& parts, Multiplexer& session, http2::StreamId id,
                 Passage::Client client);
    ClientStream(const ClientStream&) = delete;

    void on_event(const http2::Event& event);
    // Called when the users have changed, to check the rights again.
    void review();
    // Resets the stream if the client has read nothing of a complete response since the last call.
    void check_progress();
    void cancel();
    // Returns how many bytes of the request have not left the node yet.
    size_t buffered() const { return held_.size() + passage_.exchange.unsent(); }

private:
    void begin(std::string_view head);
    void take(const Bytes& piece);
    void pass_end();

    void begin_answer(std::string& head, int status, std::optional<uint64_t> length) override;
    bool send_piece(const Bytes& piece) override;
    void send_interim(std::string& head) override { session_.endpoint().send_interim(id_, head); }
    void set_trailers(std::string lines) override { trailers_ = std::move(lines); }
    void note_refusal(const Refusal& refusal) override;
    void end_answer() override;
    void break_off() override;
    void end_tunnel_output() override {}  // HTTP/2 has no Upgrade
    void read_on() override;

    ProxyParts& parts_;
    Multiplexer& session_;
    const http2::StreamId id_;
    std::string held_;  // the part of the body for which the exchange has no room yet
    std::string trailers_;
    size_t last_unsent_ = SIZE_MAX;
    bool is_head_ = false, expects_continue_ = false, is_end_held_ = false;
    bool has_responded_ = false, sends_body_ = false, is_done_ = false;
    bool is_refused_call_ = false;  // `trailers_` has the refusal as a status of gRPC
    Passage passage_;
};

}  // namespace asterias::edge_proxy
