// edge/shared/http_client.h: the client's end of an HTTP/1.1 connection.
// 1. It carries one request at a time, never repeats a request, and follows no redirect.
// 2. Its owner makes the connection, because each owner has its own rules for addresses and trust.
// Threading: one shard.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "edge/shared/lifetime.h"
#include "port/net.h"
#include "port/sync.h"
#include "proto/http/response.h"
#include "proto/http/url.h"

namespace asterias::edge {

class HttpClient final : private port::ConnectionHandler {
public:
    struct Request {
        std::string method = "POST";
        std::string target{};
        http::Pairs headers{};  // with Host, and without Content-Length
        Bytes body{};
        http::ResponseLimits limits{};
        Duration timeout{};
        bool restarts_timeout = false;  // whenever bytes arrive
    };

    HttpClient(port::Shard& shard, std::unique_ptr<port::Connection> connection);

    // Await it before this object is destroyed. The failure of the response is Corrupt, Limit,
    // Closed, Timeout or Cancelled.
    port::Task<http::Response> send(Request request);
    // Ends the request in progress with Cancelled, and takes no other.
    void cancel() { give_up({Errc::Cancelled, "the call was interrupted"}); }
    bool is_reusable() const { return is_reusable_; }

private:
    port::Consumed on_data(const Bytes& available) override;
    void on_end_of_stream() override { give_up({Errc::Closed, "it has closed the connection"}); }
    void on_closed(const Error& why) override { give_up({Errc::Closed, why.context}); }
    bool is_reading() const { return reader_ && !reader_->has_ended(); }
    void start_timeout(Duration timeout);
    void give_up(Error why);

    std::optional<http::ResponseReader> reader_;  // set while a request is in progress
    std::optional<Duration> restarted_timeout_;
    bool is_reusable_ = true;
    port::Signal ended_;
    Timer timer_;
    std::unique_ptr<port::Connection> connection_;
};

// Sends requests, one at a time, to a server that the operator has named. It connects when needed.
class EndpointClient {
public:
    // `authorities` is PEM, or empty for those of the system.
    EndpointClient(port::Shard& shard, http::Endpoint endpoint, std::string authorities)
        : shard_(shard), endpoint_(std::move(endpoint)), authorities_(std::move(authorities)) {}

    // Sets the target and Host. Await it before this object is destroyed.
    port::Task<http::Response> send(HttpClient::Request request);
    // As HttpClient::cancel(), but an attempt to connect runs to its end.
    void cancel();

private:
    port::Task<Result<>> connect();

    port::Shard& shard_;
    const http::Endpoint endpoint_;
    const std::string authorities_;
    std::optional<HttpClient> client_;
    bool is_cancelled_ = false;
};

}  // namespace asterias::edge
