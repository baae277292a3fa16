#include "edge/trace/collector.h"

#include "edge/trace/limits.def"

namespace asterias::edge_trace {
namespace {

constexpr Duration kDialTime = seconds(3);
constexpr size_t kResponseBytesMost = 128 * 1024;

}  // namespace

Collector::Collector(port::Shard& shard, const edge::TraceSettings& settings,
                     std::string_view version, Done done)
    : shard_(shard),
      endpoint_(trace::read_endpoint(settings.endpoint).value()),
      trust_{.name = {},
             .authorities = settings.ca,
             .own_certificates = settings.certificate,
             .own_key = settings.key},
      request_{
          .target = endpoint_.target,
          .headers = {{"Host", endpoint_.authority}, {"Content-Type", "application/x-protobuf"}},
          .limits = {.total_bytes = kResponseBytesMost},
          .timeout = kResponseTimeMax},
      done_(std::move(done)) {
    const http::Pairs headers = trace::read_headers(settings.headers).value();
    bool has_agent = false;
    for (const auto& [name, value] : headers) {
        request_.headers.emplace_back(name, value);
        has_agent |= http::is_named(name, "user-agent");
    }
    if (!has_agent) request_.headers.emplace_back("User-Agent", "asterias/" + std::string(version));
}

void Collector::post(Bytes body) {
    if (!scope_.stop_requested()) scope_.spawn("trace.post", run(std::move(body)));
}

port::Task<> Collector::close() {
    scope_.request_stop();
    timer_.cancel();
    if (client_) client_->cancel();
    co_await scope_.close();
    client_.reset();
}

// An exchange can fail without a suspension, so a timer keeps the call of `done_` out of post().
port::Task<> Collector::run(Bytes body) {
    const Response response = co_await exchange(std::move(body));
    if (client_ && !client_->is_reusable()) client_.reset();
    if (!scope_.stop_requested()) timer_.start(Duration(), [this, response] { done_(response); });
}

port::Task<Collector::Response> Collector::exchange(Bytes body) {
    if (!client_ || !client_->is_reusable()) {
        client_.reset();
        const Result<> dialed = co_await dial();
        if (!dialed) co_return Response{.trouble = dialed.error().context};
    }
    edge::HttpClient::Request request = request_;
    request.body = std::move(body);
    const http::Response response = co_await client_->send(std::move(request));
    // A status that has arrived counts even if its body fails, so that accepted spans are not
    // sent twice.
    if (response.status == 0)
        co_return Response{
            .trouble = response.failure->code == Errc::Corrupt
                           ? "it does not speak HTTP/1.1, so the port may be that for gRPC or TLS"
                           : response.failure->context};
    const uint64_t wait = http::number_of(response.header("retry-after")).value_or(0);
    co_return Response{
        .status = response.status,
        .body = response.body.str(),
        .retry_after = seconds(static_cast<int64_t>(std::min<uint64_t>(wait, 3600)))};
}

// The name is resolved for each connection, because a collector may move.
port::Task<Result<>> Collector::dial() {
    const port::Address named{endpoint_.host, endpoint_.port};
    const auto addresses = co_await shard_.net().look_up(named, kDialTime);
    if (scope_.stop_requested()) co_return fail(Errc::Cancelled, "the node is stopping");
    if (!addresses || addresses->empty())
        co_return fail(Errc::Unavailable, "its name cannot be resolved");
    const port::Address address = (*addresses)[failed_dials_ % addresses->size()];
    trust_.name = address.host == endpoint_.host ? "" : endpoint_.host;
    Result<std::unique_ptr<port::Connection>> made;
    if (endpoint_.has_tls)
        made = co_await shard_.net().connect_tls(address, trust_, kDialTime);
    else
        made = co_await shard_.net().connect_plain(address, kDialTime);
    if (scope_.stop_requested()) co_return fail(Errc::Cancelled, "the node is stopping");
    if (!made) {
        ++failed_dials_;
        co_return fail(Errc::Unavailable, made.error().describe());
    }
    client_.emplace(shard_, std::move(*made));
    co_return Result<>();
}

}  // namespace asterias::edge_trace
