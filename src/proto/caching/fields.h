// proto/caching/fields.h: parses the headers that a cache reads. Reference: RFC 9111, section 5.
// Threading: pure functions.
#pragma once

#include "base/time.h"
#include "proto/http/request.h"

namespace asterias::caching {

// Each larger number of seconds counts as this one, so sums of a few cannot overflow.
inline constexpr Duration kForever = seconds(int64_t{1} << 31);

// The directives of a request or a response. Of two equal directives, the first counts. A time
// that is no number counts as 0.
struct Directives {
    std::optional<Duration> max_age{}, s_maxage{}, max_stale{}, min_fresh{};
    std::optional<Duration> stale_while_revalidate{}, stale_if_error{};
    bool no_store = false, no_cache = false, is_private = false, is_public = false;
    bool must_revalidate = false, proxy_revalidate = false, must_understand = false;
    bool only_if_cached = false;
    std::vector<std::string> unstored{};  // the headers that no-cache="..." lists, in lower case
    size_t count = 0;
    bool is_dictionary = true;  // the syntax is as strict as RFC 9213 requires
};
// Requires: `header` is in lower case.
Directives directives_of(const http::Message& message, std::string_view header = "cache-control");

// Splits a list at the commas outside of quotes, trims the items, and drops empty items.
std::vector<std::string_view> members_of(std::string_view list);
// Returns the header Age, or 0 if it is missing or no number.
Duration age_of(const http::Message& response);

// Returns nullopt unless the message has exactly one such header, and it is a date.
std::optional<int64_t> date_in(const http::Message& message, std::string_view header);

// Returns the names that Vary lists: in lower case, sorted, and joined by commas. Returns nullopt
// if no other request can match the response.
std::optional<std::string> vary_of(const http::Message& response);
// Returns a text that two requests share only if they agree in the headers `names`.
std::string selector_of(const http::Message& request, std::string_view names);

// Resolves a Location against the target of its request. Returns nullopt for another host.
struct Origin {
    std::string_view host, target;
};
std::optional<std::string> target_of(std::string_view location, const Origin& origin);

}  // namespace asterias::caching
