// edge/proxy/passage.h: passes one request through the interceptors of its route. Their order is
// fixed, so that none can undo a check: login, rate limits, the hook `before`, the cache, and the
// request header rules. The response passes the hook `after` and the response header rules.
// Threading: one shard. A session uses one passage for all its requests.
#pragma once

#include "edge/proxy/cache/reuse.h"
#include "edge/proxy/collector.h"
#include "edge/proxy/exchange.h"
#include "edge/proxy/ingress/listeners.h"
#include "edge/proxy/login.h"
#include "edge/shared/trace/tracer.h"
#include "proto/http/server.h"

namespace asterias::edge_proxy {

// The client's connection, as the passage uses it. These methods must not destroy the passage.
class Outlet {
public:
    // `head` holds the status line and the headers without framing. The callee may append to it.
    virtual void begin_answer(std::string& head, int status, std::optional<uint64_t> length) = 0;
    // Returns false if the output is full. The outlet calls Passage::resume() when it has room.
    virtual bool send_piece(const Bytes& piece) = 0;
    // Sends a response with a status 1xx before begin_answer(), with a head of the same form.
    // Only HTTP/2 does so, because some clients of HTTP/1.1 take it for the final response.
    virtual void send_interim(std::string&) {}
    // Sets the trailers that end_answer() sends. Each line ends in CR LF.
    virtual void set_trailers(std::string lines) = 0;
    // Tells why the proxy is about to answer by itself, or to call break_off().
    virtual void note_refusal(const Refusal&) {}
    virtual void end_answer() = 0;
    // Aborts a response that cannot be completed.
    virtual void break_off() = 0;
    virtual void end_tunnel_output() = 0;
    // Resumes reading the request body, because Exchange::send() may be called again.
    virtual void read_on() = 0;

protected:
    ~Outlet() = default;
};

class LoggedOutlet;

class Passage final : private Receiver {
public:
    struct Client {
        port::PeerIdentity peer;
        std::string address;
        bool is_encrypted;
        const Listener* listener;  // never null; it outlives the passage
        bool is_http2 = false;
    };
    static Client client_of(const port::PeerIdentity& peer, const Listener& listener) {
        return {peer, address_of(peer), peer.is_encrypted, &listener};
    }

    Passage(ProxyParts& parts, Outlet& outlet, Client client);
    ~Passage();

    // Parses a request head. If no refusal is returned, the caller must call begin() next.
    std::optional<http::Refusal> read(http::ServerConnection& http, std::string_view head);
    bool has_body() const { return request_.chunked || request_.length > 0; }
    bool is_grpc() const { return is_grpc_; }
    void begin();
    void refuse(const Refusal& refusal);
    // These three take the body of the request, as those of Exchange do.
    bool is_full() const { return !is_collecting() && exchange.is_full(); }
    void send(const Bytes& piece);
    void end_request();
    void resume() { exchange.pause(false); }
    // Returns false if the user has lost the right to make this request.
    bool review() { return !login_ || login_->review(); }
    // Ends all work on the request. The client's connection gets no further callbacks.
    void cancel();
    // Releases the route and the cache entry after the client has received the response.
    void release();
    void shrink();

    Exchange exchange;

private:
    void follow_relay();
    bool answer_challenge();
    std::optional<Refusal> choose_route();
    void redirect();
    void begin_access();
    void end_access();
    std::optional<route::Hooked> try_before(std::string target);
    void judge_other_readings(route::Hooked& seen);
    std::string target_after_hook(const route::Hooked& seen);
    void check_login();
    void check_limits();
    void run_before();
    void write_head();
    void look_up();
    void ask_cache();
    bool is_collecting() const { return collector_ && collector_->is_open(); }
    void collect_or_forward();
    void forward(std::optional<Bytes> body = {});
    Exchange::Plan plan_for(TargetPtr target) const;
    Sender sender() const { return {&request_, client_.address, login_ ? login_->name() : ""}; }
    route::Hooked hooked() const;
    bool run_hook(const route::Hook& hook, route::Hooked& seen);
    void answer_with(const route::Hooked& seen);
    void answer_whole(int status, const Bytes& body);
    void answer_from_cache();
    bool write_or_refuse(const http::Message& response);
    bool pass_head(const http::Message& response);

    void on_head(const http::Message& response, std::string_view text) override;
    void on_piece(const Bytes& piece) override;
    void on_interim(const http::Message& response) override;
    void on_trailers(std::string_view lines) override;
    void on_half_closed() override { outlet_.end_tunnel_output(); }
    void on_room() override { outlet_.read_on(); }
    void on_end() override;
    void on_failure(const Refusal& refusal) override;

    ProxyParts& parts_;
    const std::unique_ptr<LoggedOutlet> logged_;  // null without an access log
    Outlet& outlet_;
    Client client_;  // of the current request
    // If the connection is that of a trusted balancer: its own identity, and what it has said.
    struct Balancer {
        Client own;
        route::Relay relay{};
    };
    std::unique_ptr<Balancer> balancer_;
    std::string text_;  // the request head; the views in `request_` point into it
    http::Message request_;
    RoutePtr route_;
    std::string host_, target_;  // as the service receives them
    // The normal form of `target_` if that differs. request_.target is always in normal form.
    std::string normal_target_;
    std::string_view prefix_;  // the prefix that the route removed from the path
    Instant deadline_{};
    uint64_t serial_ = 0;  // identifies the current request
    bool has_answered_ = false, has_host_ = false, upgrades_ = false, is_grpc_ = false;
    const std::unique_ptr<edge::HopSpans> spans_ = edge::HopSpans::if_on(parts_.gateway.tracer);
    std::unique_ptr<Login> login_;
    std::unique_ptr<Reuse> reuse_;
    std::unique_ptr<Collector> collector_;
    edge::Anchor<Passage> anchor_{*this};
};

}  // namespace asterias::edge_proxy
