// edge/trace/collector.h: the HTTP/1.1 connection to a collector, which is kept between requests.
// Threading: one shard.
#pragma once

#include "edge/shared/lifetime.h"
#include "edge/shared/trace/settings.h"
#include "port/net.h"
#include "port/scope.h"
#include "proto/http/message.h"
#include "proto/trace/otlp.h"

namespace asterias::edge_trace {

class Collector final : private port::ConnectionHandler {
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
    enum class Stage : uint8_t { Idle, Dialing, Head, Body, Finished };

    port::Task<> dial();
    void send();
    port::Consumed on_data(const Bytes& available) override;
    void on_end_of_stream() override;
    void on_closed(const Error& why) override { lose(why.describe()); }
    bool read_head(std::string_view input, size_t& at);
    bool read_body(std::string_view input, size_t& at);
    void lose(std::string_view why);
    void finish();

    port::Shard& shard_;
    const http::Endpoint endpoint_;
    port::ServerTrust trust_;
    std::string head_;  // without the length and the empty line
    const Done done_;
    Stage stage_ = Stage::Idle;
    Bytes body_;
    Response response_;
    http::HeadScanner scanner_;
    http::BodyPieces pieces_;
    std::unique_ptr<port::Connection> connection_;
    bool is_reusable_ = false;
    size_t failed_dials_ = 0;  // chooses among the addresses of the name
    edge::Timer timer_{shard_};
    port::Scope scope_{shard_};
};

}  // namespace asterias::edge_trace
