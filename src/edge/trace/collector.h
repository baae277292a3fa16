// edge/trace/collector.h: the HTTP/1.1 connection to a collector, which is kept between requests.
// Threading: one shard.
#pragma once

#include "edge/shared/http_client.h"
#include "edge/shared/trace/settings.h"
#include "port/net.h"
#include "port/scope.h"
#include "proto/trace/otlp.h"

namespace asterias::edge_trace {

class Collector final {
public:
    struct Response {
        int status = 0;         // 0 if no response has arrived
        std::string trouble{};  // why none has arrived
        std::string body{};
        Duration retry_after{};
    };
    using Done = std::function<void(const Response&)>;

    // Requires: the settings are valid, and name an endpoint. `done` may call post().
    Collector(port::Shard& shard, const edge::TraceSettings& settings, std::string_view version,
              Done done);

    // Requires: `done` was called for the previous request. It is never called inside post().
    void post(Bytes body);
    // Abandons the current request, and waits for an attempt to connect.
    port::Task<> close();
    const std::string& authority() const { return endpoint_.authority; }

private:
    port::Task<> run(Bytes body);
    port::Task<Response> exchange(Bytes body);
    // Sets `client_`. The context of an error says why no request can be sent.
    port::Task<Result<>> dial();

    port::Shard& shard_;
    const http::Endpoint endpoint_;
    port::ServerTrust trust_;
    edge::HttpClient::Request request_;  // without a body
    const Done done_;
    std::optional<edge::HttpClient> client_;
    size_t failed_dials_ = 0;  // chooses among the addresses of the name
    edge::Timer timer_{shard_};
    port::Scope scope_{shard_};
};

}  // namespace asterias::edge_trace
