#include "edge/shared/http_client.h"

#include "proto/http/server.h"

namespace asterias::edge {

HttpClient::HttpClient(port::Shard& shard, std::unique_ptr<port::Connection> connection)
    : ended_(shard), timer_(shard), connection_(std::move(connection)) {
    connection_->start(*this);
}

port::Task<http::Response> HttpClient::send(Request request) {
    CHECK(!reader_, "a connection carries one request at a time");
    if (!is_reusable_)
        co_return http::Response{.failure = Error{Errc::Closed, "it has closed the connection"}};
    std::string head = request.method + " " + request.target + " HTTP/1.1\r\n";
    for (const auto& [name, value] : request.headers)
        http::put_header(head, name, value);
    if (!request.body.empty() || (request.method != "GET" && request.method != "HEAD"))
        http::put_header(head, "Content-Length", request.body.size());
    connection_->out().append(std::string_view(head.append("\r\n")));
    connection_->out().append(request.body);
    reader_.emplace(request.limits, request.method == "HEAD");
    restarted_timeout_ = request.restarts_timeout ? std::optional(request.timeout) : std::nullopt;
    start_timeout(request.timeout);
    co_await ended_.wait();
    http::Response response = reader_->take();
    reader_.reset();
    // A server may answer before it has read the whole request.
    is_reusable_ = is_reusable_ && response.keep_alive && connection_->unsent() == 0;
    co_return response;
}

void HttpClient::start_timeout(Duration timeout) {
    timer_.start(timeout, [this] { give_up({Errc::Timeout, "it has not answered in time"}); });
}

port::Consumed HttpClient::on_data(const Bytes& available) {
    size_t taken = 0;
    if (is_reading()) {
        if (restarted_timeout_) start_timeout(*restarted_timeout_);
        taken = reader_->read(available.view());
        if (is_reading()) return {taken, 0};
        timer_.cancel();
        ended_.notify();
    }
    if (taken < available.size()) {  // bytes that answer no request
        is_reusable_ = false;
        connection_->pause_reading(true);
    }
    return {available.size(), 0};
}

void HttpClient::give_up(Error why) {
    is_reusable_ = false;
    if (is_reading()) {
        reader_->end(std::move(why));
        ended_.notify();
    }
    // The connection must not be destroyed inside one of its callbacks.
    timer_.start(Duration(), [this] { connection_.reset(); });
}

port::Task<http::Response> EndpointClient::send(HttpClient::Request request) {
    if (!client_ || !client_->is_reusable()) {
        const Result<> connected = co_await connect();
        if (!connected) co_return http::Response{.failure = connected.error()};
    }
    request.target = endpoint_.target;
    request.headers.emplace(request.headers.begin(), "Host", endpoint_.authority);
    request.headers.emplace_back("User-Agent", "asterias");
    co_return co_await client_->send(std::move(request));
}

void EndpointClient::cancel() {
    is_cancelled_ = true;
    if (client_) client_->cancel();
}

port::Task<Result<>> EndpointClient::connect() {
    constexpr Duration kConnectTime = seconds(3);
    client_.reset();
    const port::Address named{endpoint_.host, endpoint_.port};
    const auto addresses = co_await shard_.net().look_up(named, kConnectTime);
    Result<std::unique_ptr<port::Connection>> made =
        fail(Errc::Unavailable, "its name cannot be resolved");
    for (size_t i = 0; addresses && i < addresses->size() && !made && !is_cancelled_; ++i) {
        const port::Address address = (*addresses)[i];
        const port::ServerTrust trust{address.host == named.host ? "" : named.host, authorities_};
        if (endpoint_.has_tls)
            made = co_await shard_.net().connect_tls(address, trust, kConnectTime);
        else
            made = co_await shard_.net().connect_plain(address, kConnectTime);
    }
    if (is_cancelled_) co_return fail(Errc::Cancelled, "the node is stopping");
    if (!made) co_return std::unexpected(made.error());
    client_.emplace(shard_, std::move(*made));
    co_return Result<>();
}

}  // namespace asterias::edge
