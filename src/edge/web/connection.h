// edge/web/connection.h: one connection of the server, which also serves as the Exchange of its
// current request.
// 1. A request begins when the previous response has been written and mostly sent.
// 2. The body is read only after the handler has asked for it, and at most kAheadBytes ahead.
// The other rules are those of http::ServerConnection.
// Threading: one shard.
#pragma once

#include <deque>

#include "edge/shared/lifetime.h"
#include "edge/shared/records/roll.h"
#include "edge/shared/users/logins.h"
#include "edge/web/exchange.h"
#include "edge/web/options.h"
#include "port/scope.h"
#include "proto/http/server.h"

namespace asterias::edge_web {

// The parts of a server that its connections use.
struct WebParts {
    port::Shard& shard;
    const Options options;
    const edge::Logins logins;
    const std::unique_ptr<Handler> handler;
    Counter &requests, &failures, &received_bytes, &sent_bytes;
    Gauge& connections;
    port::Scope& scope;
};

class Connection final : private port::ConnectionHandler, private Exchange {
public:
    // `destroy` must defer the destruction until the current callback has returned.
    Connection(WebParts& parts, std::unique_ptr<port::Connection> socket, bool is_encrypted,
               std::function<void()> destroy);
    ~Connection() override;

    bool give_way() {
        if (!is_serving_) end();
        return !is_serving_;
    }
    // Closes the connection now, or after the running request.
    void wind_up();
    void end();
    void review_user();
    edge::Sighting sighting() const {
        return {peer_, began_, seat_.user(), {}, is_serving_ ? request_.head.method : "idle"};
    }
    // Checks the timeouts. The server calls it once a second.
    void tick();

private:
    // The state of one request.
    struct Request {
        http::Head head;
        std::vector<std::string> claimed;
        http::Pairs added_fields;  // of the response
        std::deque<Bytes> pieces;
        size_t ahead_bytes = 0;  // the bytes received for `pieces`, including framing
        std::optional<Error> broken;
        std::optional<edge::User> user;
        Duration patience{};
        bool is_read = false, trusts_page = false;
    };

    port::Consumed on_data(const Bytes& available) override;
    void on_end_of_stream() override;
    void on_closed(const Error&) override { end(); }
    void on_drained() override { progress_.notify(); }

    const http::Head& head() const override { return request_.head; }
    const port::PeerIdentity& peer() const override { return client_; }
    const std::vector<std::string>& claimed_addresses() const override { return request_.claimed; }
    bool is_on_loopback() const override { return peer_.is_on_loopback(); }
    bool is_encrypted() const override { return is_encrypted_; }
    bool is_gone() const override { return has_ended_; }
    std::optional<std::string> doubt_about_page() const override;
    void trust_page() override { request_.trusts_page = true; }
    bool admit(const edge::User& user) override;
    void be_patient(Duration stall) override { request_.patience = stall; }
    port::Task<Result<Bytes>> read() override;
    void add_field(std::string name, std::string value) override {
        request_.added_fields.emplace_back(std::move(name), std::move(value));
    }
    void begin(int status, const http::Pairs& fields, uint64_t length) override;
    port::Task<bool> write(Bytes piece) override;
    void respond(int status, const http::Pairs& fields, std::string_view body) override;

    void take_head(const Bytes& available, size_t& at);
    void take_body(const Bytes& available, size_t& at);
    void refuse(http::Refusal refusal);
    port::Task<> run();
    port::Task<> wait_for_client();
    port::Task<> wait_for_room(size_t unsent_max);
    Instant now() const { return parts_.shard.clock().now(); }

    WebParts& parts_;
    const std::unique_ptr<port::Connection> socket_;
    const port::PeerIdentity peer_;
    port::PeerIdentity client_;  // of the current request
    const Instant began_ = now();
    const bool is_encrypted_;
    const std::function<void()> destroy_;
    http::ServerConnection http_;
    Request request_;
    edge::Seat seat_;
    port::Signal progress_;
    edge::Timer next_turn_{parts_.shard};
    Instant since_;  // the time of the last progress, or of the first byte of a head
    size_t last_unsent_ = 0;
    bool has_partial_head_ = false, is_serving_ = false, waits_for_client_ = false;
    bool has_input_ended_ = false, has_ended_ = false;
};

}  // namespace asterias::edge_web
