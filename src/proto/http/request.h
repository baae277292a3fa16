// proto/http/request.h: a request head that owns its strings, and helpers that parse its target.
// Threading: pure functions and values. Reference: RFC 9110.
#pragma once

#include <algorithm>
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

// The check of the header Host against DNS rebinding.

// The name in "Node.example.:8080", or in a pasted URL.
inline std::string host_name_of(std::string_view host) {
    if (const size_t scheme = host.find("://"); scheme != host.npos) host.remove_prefix(scheme + 3);
    host = host.substr(0, host.find_first_of(":/"));
    if (host.ends_with('.')) host.remove_suffix(1);
    return lower(host);
}

// `names` has commas. Any numeric address will do: DNS cannot change its meaning, and ports get
// forwarded.
inline bool is_own_host(std::string_view host, std::string_view names) {
    if (host.starts_with('[') || host.find_first_not_of("0123456789.:") == host.npos) return true;
    const std::string name = host_name_of(host);
    return name == "localhost" ||
           std::ranges::any_of(items_of(names), [&](auto n) { return host_name_of(n) == name; });
}

// What the name of the host has before the longest of these domains, which are separated by commas.
// It is empty for a domain itself, and nullopt for a name under none of them.
inline std::optional<std::string> subdomain_of(std::string_view host, std::string_view domains) {
    const std::string name = host_name_of(host);
    std::optional<std::string> found;
    for (const std::string_view item : items_of(domains)) {
        const std::string domain = host_name_of(item);
        if (domain.empty()) continue;
        if (name == domain) return "";
        if (!name.ends_with("." + domain)) continue;
        const size_t size = name.size() - domain.size() - 1;
        if (!found || size < found->size()) found = name.substr(0, size);
    }
    return found;
}

}  // namespace asterias::http
