// edge/proxy/exchange.h: one request to a service, from the choice of an instance to the end of the
// response. The proxy port, TCP routes and SERVICE.CALL all send through it.
// 1. A request that an instance may have received is sent again only if it is idempotent, no byte
//    of a response has gone to the receiver, and all of its body is still here.
// 2. The error begins with UNKNOWN if any attempt may have reached an instance.
// 3. About kWindowBytes of each body are buffered, if the receiver uses is_full() and pause().
// 4. The request goes over a Link (HTTP/1.1, tunnels) or over a stream of a Trunk (HTTP/2).
// Threading: one shard. An exchange can be reused after it has ended.
#pragma once

#include <functional>

#include "edge/proxy/parts.h"
#include "edge/shared/lifetime.h"

namespace asterias::edge_proxy {

// A timer that is cheap to move to a later time, as each request does.
// Threading: one shard.
class Deadline {
public:
    Deadline(port::Shard& shard, std::function<void()> ring)
        : clock_(shard.clock()), timer_(shard), ring_(std::move(ring)) {}

    void set(Instant when) {
        due_ = when;
        if (!timer_.running() || when < armed_) arm();
    }
    void clear() { due_ = Instant::max(); }

private:
    void arm() {
        armed_ = due_;
        timer_.start(std::max(due_ - clock_.now(), Duration()), [this] {
            if (due_ <= clock_.now()) return ring_();
            if (due_ != Instant::max()) arm();
        });
    }

    const port::Clock& clock_;
    edge::Timer timer_;
    const std::function<void()> ring_;
    Instant due_ = Instant::max(), armed_{};
};

// Receives the response. Its callbacks may call the exchange, but must not destroy it.
class Receiver {
public:
    // The views are valid only during this call. Status 101 or a TCP route starts a tunnel.
    virtual void on_head(const http::Message& response, std::string_view text) = 0;
    virtual void on_piece(const Bytes& piece) = 0;
    // A response with a status from 102 to 199, before on_head().
    virtual void on_interim(const http::Message&) {}
    // Called before on_end() if the response has trailers. Each line ends in CR LF, and is not
    // checked yet. This callback must not call the exchange.
    virtual void on_trailers(std::string_view) {}
    // The instance has closed its half of a tunnel.
    virtual void on_half_closed() {}
    // Called when Exchange::is_full() becomes false.
    virtual void on_room() {}
    // The last callback of an exchange is either on_end() or on_failure().
    virtual void on_end() = 0;
    virtual void on_failure(const Refusal& refusal) = 0;

protected:
    ~Receiver() = default;
};

class Exchange final : private port::ConnectionHandler, private TrunkUser {
public:
    struct Plan {
        TargetPtr target;
        Sender sender;                      // used only inside start()
        std::string_view caller;            // owner of the retry budget; only for start()
        Instant deadline = Instant::max();  // set by the caller, for the whole exchange
        bool has_host = true;
        bool has_body = false;  // the body follows through send() and end_request()
        Bytes body{};           // the whole body, if it is not streamed
        bool upgrades = false;
        bool is_grpc = false;
        bool is_routed = false;   // came through a route, not as a call by service name
        bool is_once = false;     // never repeat the request, whatever its method
        bool asks_http2 = false;  // only for a TCP route, which has no Sender::request
        const port::PeerIdentity* client = nullptr;  // for the PROXY protocol; only for start()
    };

    Exchange(ProxyParts& parts, Receiver& receiver);
    ~Exchange() override;

    // Requires: write_request() has filled `head`. May call on_failure() before it returns.
    void start(Plan plan);
    // Sends a piece of the body without its framing, or bytes of a tunnel.
    void send(const Bytes& piece);
    void end_request();
    // If this returns true, the receiver must not send until on_room() is called.
    bool is_full() const {
        if (link_) return link_->connection->unsent() > kWindowBytes;
        return stream_ == 0 || trunk_->state().is_full(stream_);
    }
    // Returns how many bytes of the request wait to be sent to the instance.
    size_t unsent() const {
        if (link_) return link_->connection->unsent();
        return stream_ == 0 ? 0 : trunk_->state().unsent(stream_);
    }
    void pause(bool is_paused);
    // Ends the exchange. The receiver gets no further callbacks.
    void cancel();
    // The address of the instance of the current attempt, or an empty text.
    std::string instance() const {
        if (!target_ || !call_.member) return {};
        return port::Address{call_.member->host, call_.member->port}.describe();
    }

    std::string head;

private:
    enum class Stage : uint8_t { Dialing, Head, Body, Tunnel };

    void attempt();
    static port::Task<> dial(ProxyParts& parts, edge::Weak<Exchange> self, uint64_t serial,
                             TargetPtr target, port::Address address, bool asks_http2);
    void name_client(const Plan& plan);
    void drop_own_links();
    const std::string& pool_key() const { return preamble_.empty() ? target_->trust : own_key_; }
    void use(std::unique_ptr<Link> link);
    void finish_head(std::string& text) const;
    void put(std::string_view framing);
    void keep(std::string_view sent);

    port::Consumed on_data(const Bytes& available) override;
    void on_end_of_stream() override;
    void on_closed(const Error& why) override;
    void on_drained() override;
    bool read_head(const Bytes& input, size_t& at);
    bool read_body(const Bytes& input, size_t& at);
    void take_text(const http::Parsed<std::string_view>& text);
    void take_head(const http::Message& response, std::string_view text);
    void take_interim(const http::Message& response);
    void take_trailer(std::string_view line);
    void complete(bool is_clean);

    void join_trunk();
    void leave_trunk();
    void on_trunk_ready() override;
    void on_trunk_full() override;
    void on_unreachable(const Error& why, bool has_connected) override;
    void on_stream(const http2::Event& event) override;
    void lose_stream(const http2::Event& closed);

    bool may_repeat() const { return !was_sent_ || (is_idempotent_ && is_kept_); }
    bool retry(Service::Failure failure);
    void lose(std::string_view why);
    void on_time();
    void wait(Duration time);
    void fail(int status, std::string_view cause, std::string_view why, bool counts);

    ProxyParts& parts_;
    Receiver& receiver_;
    TargetPtr target_;
    Admission call_;
    std::unique_ptr<Link> link_;
    Trunk* trunk_ = nullptr;
    http2::StreamId stream_ = 0;  // 0 until the trunk is ready
    size_t unreleased_ = 0;       // bytes of the response that were received during a pause
    size_t refusals_ = 0;
    Stage stage_ = Stage::Dialing;
    uint64_t serial_ = 0;         // identifies the current attempt
    Instant deadline_{}, due_{};  // the caller's deadline, and the end of the current wait
    Deadline timer_;
    Duration head_time_{};
    Duration idle_time_{};  // the instance's keep-alive time, or 0 for none
    http::HeadScanner scanner_;
    http::BodyPieces pieces_;
    Bytes body_;
    // A connection that began with a PROXY header serves only that client, under its own key.
    std::string preamble_, own_key_;
    std::vector<port::Address> own_instances_;  // where the pool may hold such connections
    std::string kept_;  // the streamed body with its framing, kept for a retry
    std::string trailers_;
    size_t interims_ = 0;
    bool is_tcp_ = false, is_head_ = false, is_chunked_ = false, is_idempotent_ = false;
    bool has_host_ = false, upgrades_ = false, asks_http2_ = false, retries_503_ = false;
    bool uses_http2_ = false, is_grpc_ = false, is_paused_ = false;
    bool is_kept_ = true, was_sent_ = false, was_sent_before_ = false;
    bool has_request_ended_ = false, has_response_ended_ = false;
    edge::Anchor<Exchange> anchor_{*this};
};

}  // namespace asterias::edge_proxy
