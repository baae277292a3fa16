#include "proto/caching/rules.h"

#include <algorithm>

namespace asterias::caching {
namespace {

constexpr int kHeuristicShare = 10;  // a tenth of the time since the last change (section 4.2.2)

bool is_one_of(int status, std::initializer_list<int> statuses) {
    return std::ranges::find(statuses, status) != statuses.end();
}

// These statuses answer only one request's range, conditions or rate (RFC 6585).
bool is_about_request(int status) {
    return status < 200 || is_one_of(status, {206, 304, 412, 416, 428, 429, 431, 511});
}

bool takes_assumed_lifetime(int status) {
    return is_one_of(status, {200, 203, 204, 301, 308, 404, 410});
}

bool takes_heuristic(int status) {
    return takes_assumed_lifetime(status) || is_one_of(status, {300, 405, 414, 501});
}

Duration time_between(int64_t earlier, int64_t later) {
    return seconds(std::clamp<int64_t>(later - earlier, 0, kForever / seconds(1)));
}

// What a response says about itself.
struct Statement {
    Directives directives;
    std::optional<Duration> lifetime;
};

Statement statement_of(const http::Message& response, const Policy& policy, int64_t date) {
    Directives said = policy.header.empty() ? Directives() : directives_of(response, policy.header);
    const bool is_targeted = said.count > 0 && said.is_dictionary;
    if (!is_targeted) said = directives_of(response);
    std::optional<Duration> lifetime = said.s_maxage ? said.s_maxage : said.max_age;
    if (!lifetime && !is_targeted) {
        said.no_cache |= response.lists("pragma", "no-cache");
        if (response.header("expires"))
            lifetime = time_between(date, date_in(response, "expires").value_or(date));
    }
    return {std::move(said), lifetime};
}

bool forbids_storing(const http::Message& response, const Directives& said) {
    const bool is_understood = !http::reason_of(response.status).empty();
    return is_about_request(response.status) || said.is_private ||
           (said.must_understand ? !is_understood : said.no_store) ||
           response.header("x-accel-expires") == "0" ||
           response.header("content-type").value_or("").starts_with("text/event-stream");
}

// `s-maxage` forbids stale responses, unless the same response allows them by name.
void allow_staleness(Terms& terms, const Directives& said, const Policy& policy) {
    if (said.no_cache || said.must_revalidate || said.proxy_revalidate) return;
    terms.while_validating = said.stale_while_revalidate.value_or(Duration());
    // Many services mark a personal response only with max-age=0, so neither the operator nor a
    // client may ask for its stale use.
    const bool refuses_default = said.s_maxage || said.max_age == Duration();
    terms.after_error =
        said.stale_if_error.value_or(refuses_default ? Duration() : policy.stale_if_error);
    if (!said.s_maxage && terms.lifetime > Duration()) terms.on_request = kForever;
}

}  // namespace

bool is_safe(std::string_view method) {
    return method == "GET" || method == "HEAD" || method == "OPTIONS" || method == "TRACE";
}

bool may_identify_user(std::string_view header) {
    constexpr std::string_view kWords[] = {
        "account", "auth",   "cert",    "credential", "email",  "identity", "jwt", "key",
        "pass",    "secret", "session", "signature",  "tenant", "token",    "user"};
    const std::string name = http::lower(header);
    return name != "authorization" && name != "user-agent" && name != "sec-fetch-user" &&
           std::ranges::any_of(kWords,
                               [&name](std::string_view word) { return name.contains(word); });
}

Wish wish_of(const http::Message& request, const Policy& policy, bool is_own_login) {
    Wish wish{.directives = directives_of(request),
              .has_cookie = request.header("cookie").has_value(),
              .has_authorization = !is_own_login && request.header("authorization")};
    wish.directives.no_cache |= wish.directives.max_age == Duration();
    wish.is_cacheable = (request.method == "GET" || request.method == "HEAD") && !request.chunked &&
                        request.length.value_or(0) == 0 && !wish.directives.no_store &&
                        (policy.takes_credentials || !wish.has_credentials()) &&
                        !request.header("upgrade") && !request.header("if-match") &&
                        !request.header("if-unmodified-since");
    return wish;
}

std::optional<Terms> terms_of(const http::Message& response, const Wish& wish, const Policy& policy,
                              const Arrival& arrival) {
    const int64_t date = date_in(response, "date").value_or(arrival.wall_seconds);
    auto [said, stated] = statement_of(response, policy, date);
    auto vary = vary_of(response);
    if (!vary || forbids_storing(response, said)) return std::nullopt;
    if (!stated && !said.is_public && !(policy.assumed && takes_heuristic(response.status)))
        return std::nullopt;

    Terms terms{.first_age = age_of(response) + arrival.delay,
                .longest = policy.longest,
                .suits_cookies = policy.takes_credentials && (stated || said.is_public),
                .suits_authorization = policy.takes_credentials &&
                                       (said.is_public || said.s_maxage || said.must_revalidate),
                .vary = std::move(*vary),
                .unstored = std::move(said.unstored)};
    if (!terms.suits(wish) || (response.header("set-cookie") && !terms.suits_cookies))
        return std::nullopt;

    const auto modified = date_in(response, "last-modified");
    // A response to credentials is used without a validation only for a time that it states.
    const bool may_guess = !wish.has_credentials() || said.is_public;
    if (said.no_cache)
        terms.lifetime = {};
    else if (stated)
        terms.lifetime = *stated;
    else if (may_guess && policy.assumed > Duration() && takes_assumed_lifetime(response.status))
        terms.lifetime = terms.first_age + *policy.assumed;
    else if (may_guess && modified)
        terms.lifetime = time_between(*modified, date) / kHeuristicShare;
    if (stated || terms.lifetime > Duration()) allow_staleness(terms, said, policy);

    const bool is_of_use = terms.lifetime + terms.while_validating + terms.after_error > Duration();
    // Such a response may be personal, and a date does not tell one user's body from another's.
    if (!is_of_use && !response.header("etag")) return std::nullopt;
    return terms;
}

Verdict verdict_of(const Terms& terms, const Wish& wish, Duration held) {
    const Directives& asked = wish.directives;
    const Duration age = terms.first_age + held, left = terms.lifetime - age;
    if (held >= terms.longest || asked.no_cache || (asked.max_age && age > *asked.max_age) ||
        (asked.min_fresh && left < *asked.min_fresh))
        return Verdict::Validate;
    if (left > Duration()) return Verdict::Use;
    if (-left < terms.while_validating && !asked.max_age) return Verdict::UseAndValidate;
    const Duration accepted = std::min(terms.on_request, asked.max_stale.value_or(Duration()));
    return -left < accepted ? Verdict::Use : Verdict::Validate;
}

bool covers_error(const Terms& terms, const Wish& wish, Duration held) {
    const Directives& asked = wish.directives;
    if (held >= terms.longest || (wish.is_strict() && !asked.stale_if_error)) return false;
    const Duration accepted = std::min(terms.on_request, asked.stale_if_error.value_or(Duration()));
    return terms.first_age + held < terms.lifetime + std::max(terms.after_error, accepted);
}

}  // namespace asterias::caching
