// edge/proxy/exchange.h: one request to a service, from the choice of an instance to the end of the
// response. The proxy port, TCP routes and SERVICE.CALL all send through it.
// 1. A request that an instance may have received is sent again only if it is idempotent, no byte
//    of a response has gone to the receiver, and all of its body is still here.
// 2. Its refusal begins with UNKNOWN if any attempt may have reached an instance.
// 3. It holds about kWindowBytes of either body, if its receiver heeds is_full() and pause().
// Threading: one shard. It can be used again when it has ended.
#pragma once

#include "edge/proxy/deadline.h"
#include "edge/proxy/parts.h"

namespace asterias::edge_proxy {

// It may call the exchange from these, but does not destroy it there.
class Receiver {
public:
    // The views last for this call. Status 101, or a connection of a TCP route, begins a tunnel.
    virtual void on_head(const http::Message& response, std::string_view text) = 0;
    virtual void on_piece(const Bytes& piece) = 0;
    // The instance has closed its half of a tunnel.
    virtual void on_half_closed() {}
    // is_full() no longer holds.
    virtual void on_room() {}
    // One of these two is the last call.
    virtual void on_end() = 0;
    virtual void on_failure(const Refusal& refusal) = 0;

protected:
    ~Receiver() = default;
};

class Exchange final : private port::ConnectionHandler {
public:
    struct Plan {
        TargetPtr target;
        Sender sender;                      // used only inside start()
        std::string_view caller;            // whose budget pays for retries; likewise
        Instant deadline = Instant::max();  // that the caller has set for the whole exchange
        bool has_host = true;
        bool has_body = false;  // send() and end_request() follow
        Bytes body{};           // or else the whole body is here
        bool upgrades = false;
        bool is_routed = false;   // it is no call by name
        bool is_once = false;     // it is not repeated, whatever its method
        bool asks_http2 = false;  // of a TCP route, which has no Sender::request
    };

    Exchange(Parts& parts, Receiver& receiver);
    ~Exchange() override { cancel(); }

    // Requires: `head` is as write_request() has left it. May call on_failure() inside.
    void start(Plan plan);
    // A piece of the body without its framing, or bytes of a tunnel.
    void send(const Bytes& piece);
    void end_request();
    // The receiver sends no more until on_room().
    bool is_full() const { return !link_ || link_->connection->unsent() > kWindowBytes; }
    void pause(bool is_paused);
    // No call of the receiver follows.
    void cancel();
    bool is_active() const { return target_ != nullptr; }

    std::string head;

private:
    enum class Stage : uint8_t { Dialing, Head, Body, Tunnel };

    void attempt();
    static port::Task<> dial(Parts& parts, edge::Weak<Exchange> self, uint64_t serial,
                             TargetPtr target, port::Address address, bool asks_http2);
    void use(std::unique_ptr<Link> link);
    void put(std::string_view framing);
    void keep(std::string_view sent);

    port::Consumed on_data(const Bytes& available) override;
    void on_end_of_stream() override;
    void on_closed(const Error& why) override;
    void on_drained() override;
    bool read_head(const Bytes& input, size_t& at);
    bool read_body(const Bytes& input, size_t& at);
    void take_head(const http::Message& response, std::string_view text);
    void complete(bool is_clean);

    bool may_repeat() const { return !was_sent_ || (is_idempotent_ && is_kept_); }
    bool retry(Service::Failure failure);
    void lose(std::string_view why);
    void on_time();
    void wait(Duration time);
    void fail(int status, std::string_view cause, std::string_view why, bool counts);

    Parts& parts_;
    Receiver& receiver_;
    TargetPtr target_;
    Admission call_;
    std::unique_ptr<Link> link_;
    Stage stage_ = Stage::Dialing;
    uint64_t serial_ = 0;         // of the attempt
    Instant deadline_{}, due_{};  // the caller's, and that of the present wait
    Deadline timer_;
    Duration idle_time_{};  // for which the instance keeps the connection; 0 if it does not
    http::HeadScanner scanner_;
    http::BodyPieces pieces_;
    Bytes body_;
    std::string kept_;  // what was streamed, with its framing
    bool is_tcp_ = false, is_head_ = false, is_chunked_ = false, is_idempotent_ = false;
    bool has_host_ = false, upgrades_ = false, asks_http2_ = false, retries_503_ = false;
    bool is_kept_ = true, was_sent_ = false;
    bool has_request_ended_ = false, has_response_ended_ = false;
    edge::Anchor<Exchange> anchor_{*this};
};

}  // namespace asterias::edge_proxy
