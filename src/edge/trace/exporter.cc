// The worker that sends the spans of all shards to the collector, one request at a time.
// 1. Each span that reaches the worker is counted once, as exported or as dropped.
// 2. A batch is sent again only after a status that OTLP calls retryable, or without a response.
// 3. Without the setting trace-endpoint, the worker has no connection and no timer.
#include <deque>

#include "base/backoff.h"
#include "edge/shared/drain.h"
#include "edge/shared/http_client.h"
#include "edge/shared/trace/settings.h"
#include "edge/shared/worker.h"
#include "edge/trace/limits.def"
#include "port/net.h"
#include "port/scope.h"
#include "proto/trace/otlp.h"

namespace asterias::edge_trace {

// The HTTP/1.1 connection to a collector, which is kept between requests.
// Threading: one shard.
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

namespace {

constexpr Duration kDialTime = seconds(3);
constexpr size_t kResponseBytesMost = 128 * 1024;

constexpr size_t kRequestBytesGoal = 512 * 1024;
constexpr Duration kFailureReportedAfter = seconds(10), kDropRemembered = seconds(600);

Counter& dropped_counter(Registry& registry, const std::string& reason) {
    return registry.counter("asterias_trace_spans_dropped_total",
                            "Spans that were dropped: the queue was full, the collector refused "
                            "them, or the time for retries ran out.",
                            "reason=\"" + reason + "\"");
}

class Exporter final : public edge::Worker {
public:
    explicit Exporter(edge::Gateway& gateway);
    ~Exporter() override { gateway_.tracer.exporter = nullptr; }

    void start() override;
    port::Task<> close() override;
    bool writes() const override { return false; }
    std::vector<admin::Finding> findings() const override;

private:
    void add(edge::SpanBatch batch);
    void send_next();
    void on_response(const Collector::Response& response);
    void retry_later(Duration least);
    void drop(Counter& counter, size_t spans, std::string why);

    edge::Gateway& gateway_;
    trace::Attributes resource_{trace::Attributes::Of::Resource};
    std::deque<edge::SpanBatch> queue_;
    size_t queued_bytes_ = 0;
    Bytes request_;  // empty unless a batch is under way
    size_t request_spans_ = 0;
    Instant first_tried_{};
    Backoff backoff_{milliseconds(250), seconds(30)};
    std::optional<Instant> failing_since_, dropped_at_;
    std::string failure_, drop_reason_;
    Counter &exported_, &overflowed_, &refused_, &expired_, &retries_;
    Gauge& queued_gauge_;
    edge::Timer retry_{gateway_.shard};
    std::optional<Collector> collector_;
};

Exporter::Exporter(edge::Gateway& gateway)
    : gateway_(gateway),
      exported_(gateway.registry.counter("asterias_trace_spans_exported_total",
                                         "Spans that the collector has accepted.")),
      overflowed_(dropped_counter(gateway.registry, "full")),
      refused_(dropped_counter(gateway.registry, "refused")),
      expired_(dropped_counter(gateway.registry, "expired")),
      retries_(gateway.registry.counter("asterias_trace_export_retries_total",
                                        "Times that a batch of spans was sent again.")),
      queued_gauge_(gateway.registry.gauge("asterias_trace_queued_bytes",
                                           "Size of the spans that wait for the collector.")) {}

void Exporter::start() {
    if (!gateway_.tracer.is_on()) return;
    const edge::About& about = gateway_.about;
    resource_.add("service.name", gateway_.options.trace.service_name);
    resource_.add("service.version", about.version);
    resource_.add("service.instance.id", about.cluster + "/" + std::to_string(about.node));
    collector_.emplace(gateway_.shard, gateway_.options.trace, about.version,
                       std::bind_front(&Exporter::on_response, this));
    gateway_.tracer.exporter = std::bind_front(&Exporter::add, this);
}

// A collector that is failing does not delay the stop.
port::Task<> Exporter::close() {
    if (!collector_) co_return;
    gateway_.tracer.flush();
    co_await port::sleep(gateway_.shard, milliseconds(20));  // for the spans of the other shards
    co_await edge::drain_while(gateway_, [this] { return !request_.empty() && !failing_since_; });
    retry_.cancel();
    co_await collector_->close();
}

void Exporter::add(edge::SpanBatch batch) {
    if (queued_bytes_ + batch.bytes.size() > kQueueBytesMax) {
        gateway_.recorder.count_limit("trace-queue-bytes-max");
        return drop(overflowed_, batch.count, "its queue was full (trace-queue-bytes-max)");
    }
    queued_bytes_ += batch.bytes.size();
    queued_gauge_.set(static_cast<int64_t>(queued_bytes_));
    queue_.push_back(std::move(batch));
    if (request_.empty()) send_next();
}

void Exporter::send_next() {
    request_ = {};
    request_spans_ = 0;
    if (queue_.empty()) return;
    std::string spans;
    for (; !queue_.empty() && spans.size() < kRequestBytesGoal; queue_.pop_front()) {
        spans += queue_.front().bytes;
        request_spans_ += queue_.front().count;
    }
    queued_bytes_ -= spans.size();
    queued_gauge_.set(static_cast<int64_t>(queued_bytes_));
    request_ = Bytes::copy(trace::export_request(resource_, gateway_.about.version, spans));
    first_tried_ = gateway_.now();
    collector_->post(request_);
}

// The body of a refusal is not shown, because it may repeat a secret header.
void Exporter::on_response(const Collector::Response& response) {
    const std::string status = "the status " + std::to_string(response.status);
    if (response.status == 0 || trace::is_retryable(response.status)) {
        failure_ = response.status == 0 ? response.trouble : "it answers with " + status;
        return retry_later(response.retry_after);
    }
    failing_since_.reset();
    backoff_.reset();
    if (response.status / 100 == 2) {
        const size_t rejected =
            std::min<uint64_t>(trace::rejected_spans(response.body), request_spans_);
        exported_.add(request_spans_ - rejected);
        if (rejected > 0) drop(refused_, rejected, "the collector accepted only part of a batch");
    } else {
        drop(refused_, request_spans_, "the collector answered with " + status);
    }
    send_next();
}

// The pause also holds for the next batch, if this one is given up.
void Exporter::retry_later(Duration least) {
    if (!failing_since_) failing_since_ = gateway_.now();
    const Duration pause =
        std::max(least, backoff_.next_with_jitter(gateway_.shard.entropy().next()));
    retry_.start(std::min(pause, kRetryTimeMax), [this] {
        if (gateway_.now() - first_tried_ < kRetryTimeMax) {
            retries_.add();
            return collector_->post(request_);
        }
        drop(expired_, request_spans_, "the collector did not take them in time: " + failure_);
        failing_since_ = queue_.empty() ? std::nullopt : failing_since_;
        send_next();
    });
}

void Exporter::drop(Counter& counter, size_t spans, std::string why) {
    counter.add(spans);
    dropped_at_ = gateway_.now();
    drop_reason_ = std::move(why);
}

std::vector<admin::Finding> Exporter::findings() const {
    const Instant now = gateway_.now();
    std::string what;
    if (failing_since_ && now - *failing_since_ >= kFailureReportedAfter)
        what = "cannot send spans to the collector at " + collector_->authority() + ": " + failure_;
    else if (dropped_at_ && now - *dropped_at_ < kDropRemembered)
        what = "has dropped spans for " + collector_->authority() + ", because " + drop_reason_;
    else
        return {};
    return {admin::Finding(admin::FindingCode::TraceExport, NodeId(gateway_.about.node), {}, {},
                           "node " + std::to_string(gateway_.about.node) + " " + what,
                           "Requests are not affected. Check the collector and its log, and the "
                           "settings trace-endpoint and trace-headers. If the collector is too "
                           "slow, lower trace-sample-ratio.")};
}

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

std::unique_ptr<edge::Worker> make_exporter(edge::Gateway& gateway) {
    return std::make_unique<Exporter>(gateway);
}

}  // namespace asterias::edge_trace
