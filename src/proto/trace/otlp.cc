#include "proto/trace/otlp.h"

#include <algorithm>
#include <protozero/pbf_reader.hpp>
#include <protozero/pbf_writer.hpp>

#include "base/ascii.h"
#include "base/big_endian.h"
#include "base/text.h"
#include "proto/http/message.h"
#include "proto/trace/limits.def"

namespace asterias::trace {
namespace {

constexpr uint64_t kStatusError = 2;

void put_bytes(protozero::pbf_writer& out, uint32_t field, std::string_view bytes) {
    out.add_bytes(field, bytes.data(), bytes.size());
}

void put_text(protozero::pbf_writer& out, uint32_t field, std::string_view text) {
    out.add_string(field, without_controls(text.substr(0, kTextBytesMax)));
}

bool has_valid_brackets(const http::Endpoint& endpoint) {
    return !endpoint.authority.starts_with('[') ||
           endpoint.host.find_first_not_of("0123456789abcdefABCDEF:.") == std::string::npos;
}

}  // namespace

void Attributes::add(std::string_view key, std::string_view text) {
    if (text.empty()) return;
    protozero::pbf_writer owner(bytes_), pair(owner, std::to_underlying(field_));
    put_bytes(pair, 1, key);
    protozero::pbf_writer value(pair, 2);
    put_text(value, 1, text);
}

void Attributes::add(std::string_view key, int64_t number) {
    protozero::pbf_writer owner(bytes_), pair(owner, std::to_underlying(field_));
    put_bytes(pair, 1, key);
    protozero::pbf_writer(pair, 2).add_int64(3, number);
}

void append_span(std::string& spans, const SpanRecord& span) {
    protozero::pbf_writer scope(spans), out(scope, 2);
    put_bytes(out, 1, span.context.trace_id());
    put_bytes(out, 2, big_endian(span.context.span));
    if (!span.context.state.empty()) put_bytes(out, 3, span.context.state);
    if (span.parent != 0) put_bytes(out, 4, big_endian(span.parent));
    put_text(out, 5, span.name);
    out.add_uint64(6, std::to_underlying(span.kind));
    out.add_fixed64(7, static_cast<uint64_t>(span.start.micros) * 1000);
    out.add_fixed64(8, static_cast<uint64_t>(std::max(span.start, span.end).micros) * 1000);
    spans += span.attributes.bytes();
    if (span.has_failed) protozero::pbf_writer(out, 15).add_uint64(3, kStatusError);
    out.add_fixed32(16, span.context.flags);
}

std::string export_request(const Attributes& resource, std::string_view version,
                           std::string_view spans) {
    std::string bytes;
    protozero::pbf_writer request(bytes), of_resource(request, 1);
    put_bytes(of_resource, 1, resource.bytes());
    protozero::pbf_writer of_scope(of_resource, 2), scope(of_scope, 1);
    put_text(scope, 1, "asterias");
    put_text(scope, 2, version);
    scope.commit();
    bytes += spans;
    of_scope.commit();
    of_resource.commit();
    return bytes;
}

uint64_t rejected_spans(std::string_view response) {
    try {
        protozero::pbf_reader in(response.data(), response.size());
        if (!in.next(1, protozero::pbf_wire_type::length_delimited)) return 0;
        protozero::pbf_reader partial = in.get_message();
        return partial.next(1, protozero::pbf_wire_type::varint) ? partial.get_uint64() : 0;
    } catch (const protozero::exception&) {
        return 0;
    }
}

bool is_retryable(int status) { return status == 429 || (status >= 502 && status <= 504); }

Result<http::Endpoint> read_endpoint(std::string_view url) {
    auto endpoint = http::parse_endpoint(url);
    if (!endpoint || !has_valid_brackets(*endpoint) || url.find_first_of("?#") != url.npos)
        return fail(Errc::InvalidArgument,
                    "takes a URL such as http://localhost:4318 or "
                    "https://collector.example/v1/traces, without a user or a query");
    if (endpoint->target == "/") endpoint->target = "/v1/traces";
    return *endpoint;
}

Result<http::Pairs> read_headers(std::string_view list) {
    http::Pairs headers;
    for (std::string_view item : http::items_of(list)) {
        const std::string_view name = http::trimmed(http::cut(item, "="));
        const auto value = http::percent_decoded(http::trimmed(item));
        if (!http::is_token(name) || !value || value->empty() || !http::is_header_value(*value))
            return fail(Errc::InvalidArgument,
                        "takes entries NAME=VALUE, separated by commas; write a comma in a value "
                        "as %2C, and a percent sign as %25");
        if (http::known_field(name) != http::Known::Other || http::is_named(name, "content-type"))
            return fail(Errc::InvalidArgument,
                        "cannot set Host, Content-Type or a header of the connection");
        headers.emplace_back(name, *value);
    }
    return headers;
}

Result<double> read_ratio(std::string_view text) {
    if (const auto ratio = to_number<double>(text); ratio && *ratio >= 0 && *ratio <= 1)
        return *ratio;
    return fail(Errc::InvalidArgument, "takes a number from 0 to 1, such as 0.01");
}

}  // namespace asterias::trace
