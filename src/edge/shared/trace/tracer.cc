#include "edge/shared/trace/tracer.h"

#include "edge/shared/gateway.h"
#include "wire/errors/kinds.h"

namespace asterias::edge {
namespace {

constexpr size_t kHandedBytesGoal = 64 * 1024;

std::optional<trace::Context> context_in(const http::Message& request) {
    trace::HeaderReader reader;
    for (const http::Field& field : request.fields)
        reader.add(field.name, field.value);
    return reader.context();
}

}  // namespace

struct Span::State {
    explicit State(trace::SpanRecord begun) : record(std::move(begun)) {}
    State(const State&) = delete;
    ~State() { end(); }

    void end() {
        Tracer* owner = tracer ? tracer->get() : nullptr;
        tracer.reset();
        if (!owner) return;
        record.end = owner->gateway_.shard.clock().wall();
        owner->add(record);
    }

    trace::SpanRecord record;
    std::optional<Weak<Tracer>> tracer;  // set while the span is recording
};

const trace::Context& Span::context() const { return state_->record.context; }

bool Span::is_recording() const { return state_ && state_->tracer; }

void Span::name(std::string_view operation, std::string_view target) const {
    if (is_recording())
        state_->record.name.assign(operation).append(target.empty() ? "" : " ").append(target);
}

void Span::set(std::string_view key, std::string_view text) const {
    if (is_recording()) state_->record.attributes.add(key, text);
}

void Span::set(std::string_view key, int64_t number) const {
    if (is_recording()) state_->record.attributes.add(key, number);
}

void Span::fail(std::string_view type) const {
    if (is_recording() && !std::exchange(state_->record.has_failed, true)) set("error.type", type);
}

// A script may return any text as an error.
void Span::fail_with(std::string_view error) const {
    if (!is_recording()) return;
    const std::string_view code = errors::code_word(error);
    const bool is_code = !code.empty() && code.size() <= 16 &&
                         std::ranges::all_of(code, [](char c) { return c >= 'A' && c <= 'Z'; });
    fail(is_code ? code : "_OTHER");
}

void Span::end() const {
    if (state_) state_->end();
}

void Span::describe_http(std::string_view method, std::string_view route) const {
    constexpr std::string_view kMethods[] = {"GET",   "POST",    "PUT",   "DELETE", "HEAD",
                                             "PATCH", "OPTIONS", "TRACE", "CONNECT"};
    if (!is_recording()) return;
    const bool is_known = std::ranges::count(kMethods, method) > 0;
    name(is_known ? method : "HTTP", route);
    set("http.request.method", is_known ? method : "_OTHER");
    if (state_->record.kind == trace::Kind::Server) set("http.route", route);
}

// A status from 400 to 499 is the client's error, and not the server's.
void Span::set_http_status(int64_t status) const {
    if (!is_recording()) return;
    set("http.response.status_code", status);
    if (status >= (state_->record.kind == trace::Kind::Server ? 500 : 400))
        fail(std::to_string(status));
}

void Span::describe_message(std::string_view operation, std::string_view destination) const {
    name(operation, destination);
    set("messaging.system", "asterias");
    set("messaging.operation.name", operation);
    set("messaging.operation.type", operation);
    set("messaging.destination.name", destination);
}

Tracer::Tracer(Context& gateway)
    : gateway_(gateway), delay_(gateway.options.trace.delay), timer_(gateway.shard) {
    if (gateway.options.trace.endpoint.empty()) return;
    random_.emplace(gateway.shard.entropy().next());
    ratio_ = trace::read_ratio(gateway.options.trace.ratio).value_or(0);
}

uint64_t Tracer::new_id() { return std::max<uint64_t>(random_->next(), 1); }

Span Tracer::begin(trace::Kind kind, std::optional<trace::Context> parent) {
    Span span;
    if (!parent && !is_on()) return span;
    trace::SpanRecord record{.context = {}, .kind = kind};
    if (parent) {
        record.parent = parent->span;
        record.context = std::move(*parent);
    } else {
        record.context = {new_id(), new_id(), new_id()};
        if (random_->chance(ratio_)) record.context.flags = trace::kSampled;
    }
    span.state_ = std::make_shared<Span::State>(std::move(record));
    if (!is_on() || !span.context().is_sampled()) return span;
    span.state_->record.context.span = new_id();
    span.state_->record.start = gateway_.shard.clock().wall();
    span.state_->tracer.emplace(anchor_.weak());
    return span;
}

void Tracer::carry(resp::Request& command, const trace::Context& context, trace::IfOwn own,
                   std::vector<Span>& sends) {
    using enum trace::Carrier;
    const trace::Carrier carrier = trace::carrier_of(command, own);
    if (carrier == None) return;
    // A table of headers is one argument, which the context must not make too long.
    const auto add = [&command,
                      most = gateway_.options.value_bytes_max](const trace::Context& added) {
        resp::Request traced;
        for (const Bytes& word : command)
            traced.push_back(word);
        trace::add_context(traced, added, trace::AddedBy::Node);
        if (std::ranges::all_of(traced.arguments(),
                                [most](const Bytes& word) { return word.size() <= most; }))
            command = std::move(traced);
    };
    // The proxy records the span of a call.
    if (carrier == Call || !is_on()) return add(context);
    const Span& span = sends.emplace_back(begin(trace::Kind::Producer, context));
    if (carrier == Run || carrier == QueuedCall) {
        span.name("start", command[1].view());
        span.set("asterias.flow.name", command[1].view());
    } else {
        span.describe_message("send", command[1].view());
        span.set("asterias.destination.kind", carrier == Topic   ? "topic"
                                              : carrier == Queue ? "queue"
                                                                 : "exchange");
    }
    add(span.context());
}

// The timer does the handing over, so that ending a span calls no other part of the node.
void Tracer::add(const trace::SpanRecord& record) {
    const bool was_small = ended_.bytes.size() < kHandedBytesGoal;
    trace::append_span(ended_.bytes, record);
    if (++ended_.count == 1) timer_.start(delay_, [this] { flush(); });
    if (was_small && ended_.bytes.size() >= kHandedBytesGoal)
        timer_.start(Duration(), [this] { flush(); });
}

void Tracer::flush() {
    if (ended_.count == 0) return;
    timer_.cancel();
    const auto hand_over =
        [batch = std::make_shared<SpanBatch>(std::exchange(ended_, {}))](Gateway& first) {
            if (first.tracer.exporter) first.tracer.exporter(std::move(*batch));
        };
    if (gateway_.shard.id() == ShardId(0) || !gateway_.about.visit)
        hand_over(gateway_.self);
    else
        gateway_.about.visit({ShardId(0)}, hand_over);
}

void Tracer::drain() {
    delay_ = {};
    flush();
}

void end_sends(const std::vector<Span>& sends, const kv::Reply& reply) {
    for (const Span& span : sends) {
        if (reply.kind == kv::Reply::Kind::Error) span.fail_with(reply.text.view());
        span.end();
    }
}

void HopSpans::receive(const http::Message& request, std::string_view address, bool is_encrypted) {
    end();
    server_ = tracer_.begin(trace::Kind::Server, context_in(request));
    if (!server_.is_recording()) return;
    method_ = request.method;
    server_.set("url.scheme", is_encrypted ? "https" : "http");
    server_.set("client.address", address);
}

void HopSpans::set_route(std::string_view name, std::string_view path) {
    if (!server_.is_recording()) return;
    route_ = path;
    server_.set("asterias.route.name", name);
}

void HopSpans::send(http::Message& request, std::string_view service) {
    client_ = tracer_.begin(trace::Kind::Client, server_ ? server_.context() : context_in(request));
    client_.describe_http(request.method, service);
    client_.set("server.address", service);
    std::erase_if(request.fields,
                  [](const http::Field& field) { return trace::is_context_header(field.name); });
    parent_header_ = client_.context().traceparent();
    state_header_ = client_.context().state;
    request.fields.push_back({trace::kParentHeader, parent_header_});
    if (!state_header_.empty()) request.fields.push_back({trace::kStateHeader, state_header_});
}

void HopSpans::answer(int status) {
    if (!std::exchange(has_answered_, true)) server_.set_http_status(status);
}

// The route is known only after the span has begun.
void HopSpans::end() {
    server_.describe_http(method_, route_);
    client_ = {};
    server_ = {};
    route_.clear();
    has_answered_ = false;
}

}  // namespace asterias::edge
