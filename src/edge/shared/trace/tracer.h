// edge/shared/trace/tracer.h: records the spans of one shard, and hands them to the exporter of the
// node (edge/trace).
// 1. A context travels whether or not spans are recorded. A span that is not recorded passes on
//    the context of its parent, so that no span of a trace names a parent that was never sent.
// 2. A span follows the sampling decision of its parent. Only a root is chosen by chance.
// 3. Callers give a span only names and codes: no key, value, body, path, header or error text.
// Threading: one shard. A span may outlive its tracer.
#pragma once

#include <functional>
#include <memory>

#include "base/prng.h"
#include "core/store/reply/reply.h"
#include "edge/shared/lifetime.h"
#include "proto/http/message.h"
#include "proto/trace/context.h"
#include "proto/trace/otlp.h"

namespace asterias::edge {

struct Context;

// Copies refer to the same span, which ends with end(), or when the last copy is destroyed.
class Span {
public:
    // Returns false if there is no context to pass on.
    explicit operator bool() const { return state_ != nullptr; }
    // Requires: there is a context.
    const trace::Context& context() const;
    bool is_recording() const;

    // These do nothing unless the span is recording.
    void name(std::string_view operation, std::string_view target) const;
    void set(std::string_view key, std::string_view text) const;
    void set(std::string_view key, int64_t number) const;
    // Only the first call counts. `type` becomes the attribute error.type.
    void fail(std::string_view type) const;
    // Like fail(), with the code word of an error reply.
    void fail_with(std::string_view error) const;
    void end() const;

    // These add the attributes of OpenTelemetry's semantic conventions.
    void describe_http(std::string_view method, std::string_view route) const;
    void set_http_status(int64_t status) const;
    void describe_message(std::string_view operation, std::string_view destination) const;

private:
    friend class Tracer;
    struct State;
    std::shared_ptr<State> state_;
};

// Encoded spans.
struct SpanBatch {
    std::string bytes;
    size_t count = 0;
};

class Tracer {
public:
    explicit Tracer(Context& gateway);

    bool is_on() const { return random_.has_value(); }
    // Without a parent, begins a trace if the tracer is on, and else returns an empty span.
    Span begin(trace::Kind kind, std::optional<trace::Context> parent);
    // Writes a context into the command, if it takes one. A message gets that of a new span for
    // its sending, which is appended to `sends`. The caller ends these spans with the reply.
    void carry(resp::Request& command, const trace::Context& context, trace::IfOwn own,
               std::vector<Span>& sends);
    // Hands over the spans that have ended.
    void flush();
    // From now on, spans are handed over without delay, because the node is stopping.
    void drain();

    std::function<void(SpanBatch)> exporter;  // set on the first shard

private:
    friend class Span;
    uint64_t new_id();
    void add(const trace::SpanRecord& record);

    Context& gateway_;
    std::optional<Prng> random_;
    double ratio_ = 0;
    Duration delay_;
    SpanBatch ended_;
    Timer timer_;
    Anchor<Tracer> anchor_{*this};
};

// Ends the spans that Tracer::carry() has begun, with the reply to their call.
void end_sends(const std::vector<Span>& sends, const kv::Reply& reply);

// The spans of a request that the node passes on to a service: one for the request that it has
// received, and one for the request that it sends, with all attempts.
// Threading: one shard.
class HopSpans {
public:
    // Returns null if the tracer is off. The headers then pass like any others.
    static std::unique_ptr<HopSpans> if_on(Tracer& tracer) {
        return tracer.is_on() ? std::make_unique<HopSpans>(tracer) : nullptr;
    }
    explicit HopSpans(Tracer& tracer) : tracer_(tracer) {}
    HopSpans(const HopSpans&) = delete;
    ~HopSpans() { end(); }

    // Ends the spans of the previous request, and begins the span of the server.
    void receive(const http::Message& request, std::string_view address, bool is_encrypted);
    void set_route(std::string_view name, std::string_view path);
    // Begins the span of the client, and names it in the headers of `request`. These headers refer
    // to this object until the next send().
    void send(http::Message& request, std::string_view service);
    void on_response(int status) const { client_.set_http_status(status); }
    // `cause` is one of a few words, as in the header Asterias-Error.
    void on_failure(std::string_view cause) const { client_.fail(cause); }
    // `status` is that of the response to the client.
    void answer(int status);
    void break_off(std::string_view cause) const { server_.fail(cause); }
    void end();

private:
    Tracer& tracer_;
    Span server_, client_;
    std::string method_, route_, parent_header_, state_header_;
    bool has_answered_ = false;
};

}  // namespace asterias::edge
