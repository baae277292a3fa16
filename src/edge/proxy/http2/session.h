// edge/proxy/http2/session.h: a client's connection after the preface of HTTP/2. The Session that
// has read the preface keeps the socket, and hands its callbacks to this object.
// It does not offer WebSocket over HTTP/2 (RFC 8441), so a browser opens a connection with HTTP/1.1
// for that. Threading: one shard.
#pragma once

#include "base/backoff.h"
#include "edge/proxy/http2/stream.h"
#include "edge/proxy/http2/upload_share.h"

namespace asterias::edge_proxy {

class Http2Session final : public Multiplexer {
public:
    // Requires: the first line of the preface and the empty line after it have been consumed.
    Http2Session(ProxyParts& parts, uint64_t guest, port::Connection& socket,
                 const Listener& listener);

    // These three are those of Guest.
    bool is_idle() const { return is_attached() && streams_.empty() && socket_.unsent() == 0; }
    void finish();
    void review();

    void on_end_of_stream() override { end(); }
    void on_closed(const Error&) override { end(); }

private:
    void on_event(const http2::Event& event) override;
    void on_flushed() override;
    void adapt_window();
    void cancel_streams();
    void on_time();
    void end();

    ProxyParts& parts_;
    const uint64_t guest_;
    port::Connection& socket_;
    Passage::Client client_;
    std::map<http2::StreamId, ClientStream> streams_;
    UploadShare uploads_;
    Backoff window_pauses_{milliseconds(1), milliseconds(100)};
    edge::Timer window_timer_{parts_.shard};
    Deadline timer_, head_timer_;
    std::optional<uint64_t> stalled_at_;  // how much was sent when output was last seen to wait
    bool is_finishing_ = false, was_in_head_ = false;
};

}  // namespace asterias::edge_proxy
