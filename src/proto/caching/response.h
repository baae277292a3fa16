// proto/caching/response.h: which response may be stored, its head, its validation, and the answers
// from it.
// Threading: pure functions and values. Reference: RFC 9111, sections 3 and 4.3; RFC 9110, 13, 14.
#pragma once

#include "base/time.h"
#include "proto/http/request.h"

namespace asterias::caching {

// Which response a shared cache may store, and which request may receive it.
// 1. A response is never stored if it is private, or if its request had credentials and the
//    response does not say that it may be shared all the same.
// 2. Without a validation, a response is never used for longer than Policy::longest.
// 3. An age is measured on one clock. Only a response without Date is compared with the wall time.
// Threading: pure functions. Reference: RFC 9111, sections 3 and 4; RFC 5861.

// Parses the headers that a cache reads. Reference: RFC 9111, section 5.
// Threading: pure functions.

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

// What the operator has chosen.
struct Policy {
    Duration longest{};
    // The lifetime of a response that states none, or 0 to estimate it. If this is empty, such a
    // response is stored only if it is public, because a service may have made it for one user.
    std::optional<Duration> assumed{};
    Duration stale_if_error{};  // for a response that does not have this directive
    bool takes_credentials = false;
    std::string_view header{};  // in lower case; a response that has it ignores Cache-Control
};

// A request, as far as the cache is concerned.
struct Wish {
    Directives directives{};
    bool is_cacheable = false;  // if not, the request neither reads nor fills the cache
    bool has_cookie = false, has_authorization = false;

    bool has_credentials() const { return has_cookie || has_authorization; }
    // Returns true if even a response that has just arrived may be too old for this request.
    bool is_strict() const {
        return directives.no_cache || directives.max_age || directives.min_fresh;
    }
};
// `is_own_login` says that Authorization was meant for the cache's owner, whose keys name the user.
Wish wish_of(const http::Message& request, const Policy& policy, bool is_own_login);
bool is_safe(std::string_view method);
// Returns true for a header such as X-Api-Key or Private-Token, by which a service may know its
// user. Few services list these in Vary. Cookie and Authorization have the rules of Wish instead.
bool may_identify_user(std::string_view header);

// The terms on which a stored response may be used.
struct Terms {
    Duration first_age{};  // the age at its arrival
    Duration lifetime{};
    Duration longest{};
    // How long after its lifetime it may be used: during a validation, if the service fails, and
    // if the request asks for it.
    Duration while_validating{}, after_error{}, on_request{};
    bool suits_cookies = false, suits_authorization = false;
    std::string vary{};
    std::vector<std::string> unstored{};

    bool suits(const Wish& wish) const {
        return (suits_cookies || !wish.has_cookie) &&
               (suits_authorization || !wish.has_authorization);
    }
};

struct Arrival {
    Duration delay{};      // from the request to the head of the response
    int64_t wall_seconds;  // since 1970
};
// Returns nullopt if the response to a GET must not be stored, or could never be used.
std::optional<Terms> terms_of(const http::Message& response, const Wish& wish, const Policy& policy,
                              const Arrival& arrival);

enum class Verdict : uint8_t { Use, UseAndValidate, Validate };
// `held` is the time since the response arrived. Requires: terms.suits(wish).
Verdict verdict_of(const Terms& terms, const Wish& wish, Duration held);
// Returns true if the stored response may replace an error of the service.
bool covers_error(const Terms& terms, const Wish& wish, Duration held);
inline bool is_error(int status) { return status == 500 || (status >= 502 && status <= 504); }

// A head that owns its strings. It has no header that frames a message or belongs to a connection.
struct Head {
    int status = 0;
    std::string reason{};
    http::Pairs fields{};

    // The views are valid while this head is unchanged.
    http::Message view() const;
    size_t bytes() const;
};

// Copies the head of a response, and gives it a Date if it has none.
Head head_of(const http::Message& response, int64_t wall_seconds);
// Removes what is meant only for the client whose request fetched the response, such as cookies.
Head shared_part(Head head, const Terms& terms);

// Returns the headers that ask the service whether the stored response is still current.
http::Pairs conditions_for(const Head& stored);
// Returns true if a 304, or the 200 to a HEAD request, describes the stored response.
bool describes(const http::Message& response, const Head& stored, uint64_t body_bytes);
// Returns the stored head with the headers of such a response.
Head updated(Head stored, const Head& news);

struct Answer {
    Head head;
    uint64_t offset = 0, length = 0;  // the part of the stored body
};
// Applies the conditions and the range of a request. Several ranges get the whole response.
Answer answer_to(const http::Message& request, Head stored, uint64_t body_bytes);

}  // namespace asterias::caching
