// proto/trace/otlp.h: spans in the binary protobuf encoding of OTLP, and the settings of an export.
// Reference: OTLP 1.x, "OTLP/HTTP", and trace.proto. Threading: values.
#pragma once

#include "base/result.h"
#include "base/time.h"
#include "proto/http/request.h"
#include "proto/http/url.h"
#include "proto/trace/context.h"

namespace asterias::trace {

enum class Kind : uint8_t { Internal = 1, Server, Client, Producer, Consumer };

// Encoded attributes. Texts are made valid UTF-8, or a collector would refuse the whole batch.
class Attributes {
public:
    enum class Of : uint8_t { Resource = 1, Span = 9 };  // the number of the field
    explicit Attributes(Of owner) : field_(owner) {}

    // Requires: each key is added once. An empty text is left out.
    void add(std::string_view key, std::string_view text);
    void add(std::string_view key, int64_t number);
    std::string_view bytes() const { return bytes_; }

private:
    Of field_;
    std::string bytes_;
};

struct SpanRecord {
    Context context;
    uint64_t parent = 0;  // 0 for the root of a trace
    Kind kind = Kind::Internal;
    std::string name{};
    WallTime start{}, end{};
    Attributes attributes{Attributes::Of::Span};
    bool has_failed = false;
};

// Appends the span to `spans`. Such texts may be concatenated.
void append_span(std::string& spans, const SpanRecord& span);
// Returns an ExportTraceServiceRequest. `version` is that of the instrumentation scope.
std::string export_request(const Attributes& resource, std::string_view version,
                           std::string_view spans);
// Reads an ExportTraceServiceResponse. Returns 0 if the bytes are no such message.
uint64_t rejected_spans(std::string_view response);
bool is_retryable(int status);

// The errors of these three are InvalidArgument, and never repeat the text, which may be secret.
// A URL without a path gets /v1/traces.
Result<http::Endpoint> read_endpoint(std::string_view url);
// Reads "name=value,name=value" with percent escapes, as in OTEL_EXPORTER_OTLP_HEADERS.
Result<http::Pairs> read_headers(std::string_view list);
Result<double> read_ratio(std::string_view text);

}  // namespace asterias::trace
