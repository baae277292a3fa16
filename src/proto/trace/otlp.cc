#include "proto/trace/otlp.h"

#include <algorithm>

#include "base/ascii.h"
#include "base/big_endian.h"
#include "base/text.h"
#include "proto/http/message.h"
#include "proto/trace/limits.def"

namespace asterias::trace {
namespace {

constexpr uint64_t kVarint = 0, kFixed64 = 1, kSized = 2, kFixed32 = 5;  // protobuf's wire types
constexpr uint64_t kStatusError = 2;

void put_varint(std::string& out, uint64_t number) {
    for (; number >= 128; number >>= 7)
        out += static_cast<char>(number | 128);
    out += static_cast<char>(number);
}

void put_number(std::string& out, uint64_t field, uint64_t number) {
    put_varint(out, field << 3 | kVarint);
    put_varint(out, number);
}

void put_fixed(std::string& out, uint64_t field, uint64_t type, uint64_t number) {
    put_varint(out, field << 3 | type);
    for (int bytes = type == kFixed64 ? 8 : 4; bytes > 0; --bytes, number >>= 8)
        out += static_cast<char>(number);
}

void put_sized(std::string& out, uint64_t field, std::string_view bytes) {
    put_varint(out, field << 3 | kSized);
    put_varint(out, bytes.size());
    out += bytes;
}

void put_text(std::string& out, uint64_t field, std::string_view text) {
    put_sized(out, field, without_controls(text.substr(0, kTextBytesMax)));
}

std::optional<uint64_t> take_varint(std::string_view& rest) {
    uint64_t number = 0;
    for (int shift = 0; shift < 64 && !rest.empty(); shift += 7) {
        const auto byte = static_cast<uint8_t>(rest[0]);
        rest.remove_prefix(1);
        number |= uint64_t{byte & 127U} << shift;
        if (byte < 128) return number;
    }
    return std::nullopt;
}

// Returns the message from the value of its field 1 on, after the length if the field has one.
std::string_view first_field(std::string_view rest, uint64_t wanted_type) {
    while (const auto tag = take_varint(rest)) {
        const uint64_t type = *tag & 7;
        const std::string_view value = rest;
        std::optional<uint64_t> size;
        if (type == kSized) size = take_varint(rest);
        if (type == kVarint && take_varint(rest)) size = 0;
        if (type == kFixed64 || type == kFixed32) size = type == kFixed64 ? 8 : 4;
        if (!size || *size > rest.size()) break;
        if (*tag == (1 << 3 | wanted_type)) return type == kSized ? rest.substr(0, *size) : value;
        rest.remove_prefix(*size);
    }
    return {};
}

bool has_valid_brackets(const http::Endpoint& endpoint) {
    return !endpoint.authority.starts_with('[') ||
           endpoint.host.find_first_not_of("0123456789abcdefABCDEF:.") == std::string::npos;
}

}  // namespace

void Attributes::add_value(std::string_view key, std::string_view value) {
    std::string pair;
    put_sized(pair, 1, key);
    put_sized(pair, 2, value);
    put_sized(bytes_, std::to_underlying(field_), pair);
}

void Attributes::add(std::string_view key, std::string_view text) {
    if (text.empty()) return;
    std::string value;
    put_text(value, 1, text);
    add_value(key, value);
}

void Attributes::add(std::string_view key, int64_t number) {
    std::string value;
    put_number(value, 3, static_cast<uint64_t>(number));
    add_value(key, value);
}

void append_span(std::string& spans, const SpanRecord& span) {
    std::string out;
    out.reserve(160 + span.attributes.bytes().size());
    put_sized(out, 1, span.context.trace_id());
    put_sized(out, 2, big_endian(span.context.span));
    if (!span.context.state.empty()) put_sized(out, 3, span.context.state);
    if (span.parent != 0) put_sized(out, 4, big_endian(span.parent));
    put_text(out, 5, span.name);
    put_number(out, 6, std::to_underlying(span.kind));
    put_fixed(out, 7, kFixed64, static_cast<uint64_t>(span.start.micros) * 1000);
    put_fixed(out, 8, kFixed64,
              static_cast<uint64_t>(std::max(span.start, span.end).micros) * 1000);
    out += span.attributes.bytes();
    if (span.has_failed) {
        std::string status;
        put_number(status, 3, kStatusError);
        put_sized(out, 15, status);
    }
    put_fixed(out, 16, kFixed32, span.context.flags);
    put_sized(spans, 2, out);
}

std::string export_request(const Attributes& resource, std::string_view version,
                           std::string_view spans) {
    std::string scope, of_scope, of_resource, request;
    put_text(scope, 1, "asterias");
    put_text(scope, 2, version);
    put_sized(of_scope, 1, scope);
    of_scope += spans;
    put_sized(of_resource, 1, resource.bytes());
    put_sized(of_resource, 2, of_scope);
    put_sized(request, 1, of_resource);
    return request;
}

uint64_t rejected_spans(std::string_view response) {
    std::string_view count = first_field(first_field(response, kSized), kVarint);
    return take_varint(count).value_or(0);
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
