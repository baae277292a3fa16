// proto/http/request.h: the head of a request that owns its text, and the parts of a target.
// Threading: pure functions and values. Reference: RFC 9110.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "proto/http/message.h"

namespace asterias::http {

using Pairs = std::vector<std::pair<std::string, std::string>>;

struct Head {
    std::string method, target;
    std::string path, query_text;  // the parts of the target, not decoded
    Pairs fields;                  // names in lower case
    uint64_t length = 0;
    bool chunked = false;
    bool old_version = false;  // HTTP/1.0
    bool keep_alive = true;

    // The first field of this name, which is given in lower case. Several lines of If-Match,
    // If-None-Match or Content-Encoding are one field, whose values are separated by commas.
    std::optional<std::string_view> header(std::string_view name) const;
    bool has_body() const { return chunked || length > 0; }
    bool changes() const { return method != "GET" && method != "HEAD"; }
};

Head head_of(const Message& message);

std::string lower(std::string_view text);
// The items of a list with commas, trimmed, without the empty ones.
std::vector<std::string_view> items_of(std::string_view list);
// These return nullopt for a broken escape. A plus sign means a space only in a query.
std::optional<std::string> percent_decoded(std::string_view text);
std::optional<Pairs> parse_query(std::string_view text);
// "Not Found" for 404, and an empty text for a rare status.
std::string_view reason_of(int code);
// "Sun, 06 Nov 1994 08:49:37 GMT" (RFC 9110, section 5.6.7).
std::string date_of(int64_t unix_seconds);

}  // namespace asterias::http
