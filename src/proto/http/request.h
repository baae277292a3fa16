// proto/http/request.h: a request head that owns its strings, and helpers that parse its target.
// Threading: pure functions and values. Reference: RFC 9110.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "proto/http/message.h"
#include "proto/http/url.h"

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

    // Returns the first header with this name, which must be in lower case. Repeated If-Match,
    // If-None-Match or Content-Encoding lines are joined with commas.
    std::optional<std::string_view> header(std::string_view name) const;
    bool has_body() const { return chunked || length > 0; }
    bool changes() const { return method != "GET" && method != "HEAD"; }
};

Head head_of(const Message& message);

std::string lower(std::string_view text);
// Splits a comma-separated list, trims the items, and drops empty items.
std::vector<std::string_view> items_of(std::string_view list);
// Returns nullopt for an invalid percent escape. A plus sign means a space.
std::optional<Pairs> parse_query(std::string_view text);
// Returns the reason phrase, such as "Not Found" for 404, or an empty string for a rare status.
std::string_view reason_of(int code);
// Formats a time as "Sun, 06 Nov 1994 08:49:37 GMT" (RFC 9110, section 5.6.7).
std::string date_of(int64_t unix_seconds);
// Parses the three forms of RFC 9110, section 5.6.7, into seconds since 1970. A year of two digits
// lies between 1970 and 2069.
std::optional<int64_t> parse_date(std::string_view text);

}  // namespace asterias::http
