// edge/proxy/http2/session.h: a client's connection that speaks HTTP/2, its streams, and its share
// of the budget for uploads.
#pragma once

#include <algorithm>

#include "base/backoff.h"
#include "base/metrics.h"
#include "edge/proxy/http2/multiplexer.h"
#include "edge/proxy/limits.def"
#include "edge/proxy/passage.h"

namespace asterias::edge_proxy {

// One connection's share of the node's budget for uploads.
// 1. The share covers the bytes that are buffered, and those that the client may still send,
//    because a window cannot be taken back.
// 2. A connection has kOwnBytes outside the budget, so no other connection can stop it.
// 3. Larger windows are given only from the first half of the budget, as idle clients keep them.
// Threading: one shard. The shards share the gauge, and each may exceed the budget by one window.
class UploadShare {
public:
    // The first window of every connection (RFC 9113, section 6.9.2), and the largest one.
    static constexpr size_t kOwnBytes = 65'535, kWideBytes = size_t{1} << 20;

    // `of_node` is the sum of all shares, and outlives this object.
    explicit UploadShare(Gauge& of_node) : of_node_(of_node) {}
    UploadShare(const UploadShare&) = delete;
    ~UploadShare() { set(0); }

    static bool is_narrow(size_t window) { return window <= kOwnBytes / 2; }
    bool is_empty() const { return bytes_ == 0; }

    // Adapts the share, and returns by how many bytes the caller has to widen the window.
    size_t adapt(size_t window, size_t buffered) {
        const size_t others = static_cast<size_t>(of_node_.value()) - bytes_;
        const size_t most =
            std::min(kOwnBytes + rest_of(kUploadBytesMax, others), kConnectionUploadBytesMax);
        const size_t wanted = std::min(others < kUploadBytesMax / 2 ? kWideBytes : kOwnBytes,
                                       rest_of(most, buffered));
        const size_t added = window <= wanted / 2 ? wanted - window : 0;
        set(rest_of(window + added + buffered, kOwnBytes));
        return added;
    }

private:
    static size_t rest_of(size_t whole, size_t used) { return whole - std::min(whole, used); }
    void set(size_t bytes) {
        if (bytes != bytes_)
            of_node_.add(static_cast<int64_t>(bytes) - static_cast<int64_t>(bytes_));
        bytes_ = bytes;
    }

    Gauge& of_node_;
    size_t bytes_ = 0;
};

// One request of a client that speaks HTTP/2. It has a Passage of its own, and so meets the same
// interceptors as a request of HTTP/1.1. Threading: one shard.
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

// A client's connection after the preface of HTTP/2. The Session that has read the preface keeps
// the socket, and hands its callbacks to this object. It does not offer WebSocket over HTTP/2 (RFC
// 8441), so a browser opens a connection with HTTP/1.1 for that. Threading: one shard.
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
