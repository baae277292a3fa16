#include "proto/caching/response.h"

#include <algorithm>
#include <set>

#include "base/ascii.h"
#include "base/text.h"
#include "proto/caching/limits.def"

namespace asterias::caching {
namespace {

bool is_digit(char c) { return c >= '0' && c <= '9'; }

std::optional<Duration> seconds_in(std::string_view text) {
    if (text.empty() || !std::ranges::all_of(text, is_digit)) return std::nullopt;
    const auto most = static_cast<uint64_t>(kForever / seconds(1));
    return seconds(std::min(http::number_of(text).value_or(most), most));
}

std::string_view unquoted(std::string_view text) {
    const bool is_quoted = text.size() >= 2 && text.front() == '"' && text.back() == '"';
    return is_quoted ? text.substr(1, text.size() - 2) : text;
}

void read_directive(std::string_view item, Directives& to) {
    using Time = std::pair<std::string_view, std::optional<Duration> Directives::*>;
    using Flag = std::pair<std::string_view, bool Directives::*>;
    static constexpr Time kTimes[] = {
        {"max-age", &Directives::max_age},
        {"s-maxage", &Directives::s_maxage},
        {"max-stale", &Directives::max_stale},
        {"min-fresh", &Directives::min_fresh},
        {"stale-while-revalidate", &Directives::stale_while_revalidate},
        {"stale-if-error", &Directives::stale_if_error}};
    static constexpr Flag kFlags[] = {{"no-store", &Directives::no_store},
                                      {"no-cache", &Directives::no_cache},
                                      {"private", &Directives::is_private},
                                      {"public", &Directives::is_public},
                                      {"must-revalidate", &Directives::must_revalidate},
                                      {"proxy-revalidate", &Directives::proxy_revalidate},
                                      {"must-understand", &Directives::must_understand},
                                      {"only-if-cached", &Directives::only_if_cached}};
    const bool has_value = item.contains('=');
    std::string_view written = http::cut(item, "=");
    const bool is_plain = http::is_token(written);
    const std::string_view name = http::trimmed(http::cut(written, ";"));
    ++to.count;
    to.is_dictionary &= is_plain && lower_letter(name[0]) >= 'a' && lower_letter(name[0]) <= 'z';
    if (http::is_named(name, "no-cache") && !unquoted(item).empty()) {
        for (const std::string_view header : http::items_of(unquoted(item)))
            to.unstored.push_back(http::lower(header));
        // A list that is not what it seems forbids as much as no list.
        to.no_cache |= !std::ranges::all_of(http::items_of(unquoted(item)), http::is_token);
        return;
    }
    for (const auto& [known, flag] : kFlags)
        if (http::is_named(name, known)) to.*flag = true;
    for (const auto& [known, time] : kTimes) {
        if (!http::is_named(name, known) || to.*time) continue;
        to.is_dictionary &= seconds_in(item).has_value();
        to.*time = known == "max-stale" && !has_value ? kForever
                   : is_plain ? seconds_in(unquoted(item)).value_or(Duration())
                              : Duration();
    }
}

// To a service behind CGI or WSGI, X_Tenant and X-Tenant are the same header.
char vary_letter(char c) { return c == '_' ? '-' : lower_letter(c); }

// Blanks around commas mean nothing in a list, but they may be part of a secret or a quoted text.
void append_normal(std::string& out, std::string_view name, std::string_view value) {
    if (name == "cookie" || name == "authorization" || value.contains('"')) {
        out.append(",").append(value);
        return;
    }
    const bool ignores_case = name == "accept-encoding" || name == "accept-language";
    for (bool has_more = true; has_more;) {
        has_more = value.contains(',');
        const std::string_view item = http::trimmed(http::cut(value, ","));
        out.append(",").append(ignores_case ? http::lower(item) : std::string(item));
    }
}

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

// Returns nullopt unless the message has exactly one such header, and it is a date.
std::optional<int64_t> date_in(const http::Message& message, std::string_view header) {
    const auto lines = std::ranges::count_if(
        message.fields, [header](const auto& field) { return http::is_named(field.name, header); });
    return lines == 1 ? http::parse_date(message.header(header).value_or("")) : std::nullopt;
}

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

void remove_headers(Head& head, const std::set<std::string>& names) {
    std::erase_if(head.fields,
                  [&](const auto& one) { return names.contains(http::lower(one.first)); });
}

void set_status(Head& head, int status) {
    head.status = status;
    head.reason = http::reason_of(status);
}

std::string_view opaque_part(std::string_view tag) {
    return tag.starts_with("W/") ? tag.substr(2) : tag;
}

// Splits a list at the commas outside of quotes, trims the items, and drops empty items.
std::vector<std::string_view> members_of(std::string_view list) {
    std::vector<std::string_view> members;
    size_t begin = 0;
    const auto end_at = [&](size_t end) {
        const std::string_view one = http::trimmed(list.substr(begin, end - begin));
        if (!one.empty()) members.push_back(one);
        begin = end + 1;
    };
    bool is_quoted = false;
    for (size_t at = 0; at < list.size(); ++at) {
        if (list[at] == '"')
            is_quoted = !is_quoted;
        else if (list[at] == '\\' && is_quoted)
            ++at;
        else if (list[at] == ',' && !is_quoted)
            end_at(at);
    }
    // A quote that is never closed must not hide a directive such as `private`.
    if (is_quoted) return http::items_of(list);
    end_at(list.size());
    return members;
}

// Returns true if the client already has the stored response.
bool is_unmodified(const http::Message& request, const http::Message& stored) {
    if (request.header("if-none-match")) {
        const std::string_view own = opaque_part(stored.header("etag").value_or(""));
        for (const http::Field& field : request.fields)
            if (http::is_named(field.name, "if-none-match"))
                for (const std::string_view tag : members_of(field.value))
                    if (tag == "*" || (!own.empty() && opaque_part(tag) == own)) return true;
        return false;
    }
    const auto since = date_in(request, "if-modified-since");
    if (!since) return false;
    const auto modified =
        date_in(stored, stored.header("last-modified") ? "last-modified" : "date");
    return modified && *modified <= *since;
}

// Only a strong validator shows that the client's other bytes belong to the same body.
bool allows_range(const http::Message& request, const http::Message& stored) {
    const auto condition = request.header("if-range");
    if (!condition) return true;
    if (condition->starts_with('"')) return condition == stored.header("etag");
    const auto modified = date_in(stored, "last-modified");
    return modified && modified == http::parse_date(*condition) &&
           modified < date_in(stored, "date");
}

struct Range {
    uint64_t offset, length;  // the length is 0 if the range lies beyond the body
};

std::optional<Range> range_in(std::string_view text, uint64_t size) {
    if (!http::is_named(http::cut(text, "="), "bytes") || !text.contains('-') || size == 0)
        return std::nullopt;
    const std::string_view from = http::cut(text, "-");
    const auto first = http::number_of(from), last = http::number_of(text);
    if (from.empty() && last) return Range{size - std::min(*last, size), std::min(*last, size)};
    if (!first || (!text.empty() && (!last || *last < *first))) return std::nullopt;
    if (*first >= size) return Range{0, 0};
    return Range{*first, std::min(last.value_or(size), size - 1) - *first + 1};
}

// Returns the header Age, or 0 if it is missing or no number.
Duration age_of(const http::Message& response) {
    const std::string_view age = response.header("age").value_or("");
    return seconds_in(http::trimmed(age.substr(0, age.find_first_of(",;")))).value_or(Duration());
}

}  // namespace

Directives directives_of(const http::Message& message, std::string_view header) {
    Directives found;
    for (const http::Field& field : message.fields)
        if (http::is_named(field.name, header))
            for (const std::string_view item : members_of(field.value))
                read_directive(item, found);
    return found;
}

std::optional<std::string> vary_of(const http::Message& response) {
    std::set<std::string> names;
    for (const http::Field& field : response.fields) {
        if (!http::is_named(field.name, "vary")) continue;
        for (const std::string_view item : http::items_of(field.value)) {
            std::string name(item);
            std::ranges::transform(name, name.begin(), vary_letter);
            names.insert(std::move(name));
            if (item == "*" || !http::is_token(item) || names.size() > kVaryNamesMax)
                return std::nullopt;
        }
    }
    return join_text(names, ",");
}

std::string selector_of(const http::Message& request, std::string_view names) {
    std::string selector;
    while (!names.empty()) {
        const std::string_view name = http::cut(names, ",");
        selector += name;
        for (const http::Field& field : request.fields)
            if (std::ranges::equal(field.name, name, {}, vary_letter))
                append_normal(selector, name, field.value);
        selector += '\n';
    }
    return selector;
}

std::optional<std::string> target_of(std::string_view location, const Origin& origin) {
    location = location.substr(0, location.find('#'));
    const size_t mark = location.find_first_of(":/?");
    if (mark != std::string_view::npos && location[mark] == ':') {
        location.remove_prefix(mark + 1);
        if (!location.starts_with("//")) return std::nullopt;
    }
    if (location.starts_with("//")) {
        const size_t end = std::min(location.find_first_of("/?", 2), location.size());
        if (!http::is_named(location.substr(2, end - 2), http::lower(origin.host)))
            return std::nullopt;
        location.remove_prefix(end);
        return std::string(location.starts_with('/') ? "" : "/").append(location);
    }
    if (location.empty()) return std::string(origin.target);
    if (location.starts_with('/')) return std::string(location);
    std::string_view base = origin.target.substr(0, origin.target.find('?'));
    if (!location.starts_with('?')) base = base.substr(0, base.rfind('/') + 1);
    return std::string(base).append(location);
}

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

http::Message Head::view() const {
    http::Message message;
    message.status = status;
    message.reason = reason;
    message.fields.reserve(fields.size());
    for (const auto& [name, value] : fields)
        message.fields.push_back({name, value});
    return message;
}

size_t Head::bytes() const {
    size_t sum = reason.size();
    for (const auto& field : fields)
        sum += sizeof field + field.first.size() + field.second.size();
    return sum;
}

Head head_of(const http::Message& response, int64_t wall_seconds) {
    Head head{response.status, std::string(response.reason)};
    std::set<std::string> of_connection;
    for (const http::Field& field : response.fields) {
        if (!http::is_framing(field.known)) head.fields.emplace_back(field.name, field.value);
        if (field.known != http::Known::Connection) continue;
        for (const std::string_view name : http::items_of(field.value))
            of_connection.insert(http::lower(name));
    }
    remove_headers(head, of_connection);
    if (!response.header("date")) head.fields.emplace_back("Date", http::date_of(wall_seconds));
    return head;
}

Head shared_part(Head head, const Terms& terms) {
    std::set<std::string> names{"age",
                                "set-cookie",
                                "authentication-info",
                                "proxy-authenticate",
                                "proxy-authentication-info",
                                "proxy-authorization"};
    names.insert(terms.unstored.begin(), terms.unstored.end());
    remove_headers(head, names);
    return head;
}

http::Pairs conditions_for(const Head& stored) {
    const http::Message message = stored.view();
    http::Pairs conditions;
    if (const auto tag = message.header("etag")) conditions.emplace_back("If-None-Match", *tag);
    if (const auto modified = message.header("last-modified"))
        conditions.emplace_back("If-Modified-Since", *modified);
    return conditions;
}

bool describes(const http::Message& response, const Head& stored, uint64_t body_bytes) {
    const http::Message old = stored.view();
    const auto tag = response.header("etag"), modified = response.header("last-modified");
    if (tag && opaque_part(*tag) != opaque_part(old.header("etag").value_or(""))) return false;
    const bool has_same_date = !modified || modified == old.header("last-modified");
    if (response.status == 304) return tag || has_same_date;
    return response.status == stored.status && has_same_date &&
           response.length.value_or(body_bytes) == body_bytes;
}

Head updated(Head stored, const Head& news) {
    std::set<std::string> names;
    for (const auto& field : news.fields)
        names.insert(http::lower(field.first));
    remove_headers(stored, names);
    stored.fields.insert(stored.fields.end(), news.fields.begin(), news.fields.end());
    return stored;
}

Answer answer_to(const http::Message& request, Head stored, uint64_t body_bytes) {
    const http::Message message = stored.view();
    if (stored.status / 100 == 2 && is_unmodified(request, message)) {
        remove_headers(stored, {"content-type", "content-encoding", "content-language"});
        set_status(stored, 304);
        return {std::move(stored)};
    }
    const auto range =
        stored.status == 200 && request.method == "GET" && allows_range(request, message)
            ? range_in(request.header("range").value_or(""), body_bytes)
            : std::nullopt;
    if (!range) return {std::move(stored), 0, body_bytes};
    const bool is_beyond = range->length == 0;
    // The refusal has none of the stored headers, so that no later cache keeps it.
    if (is_beyond) stored.fields.clear();
    remove_headers(stored, {"content-range", "content-digest", "content-md5"});
    set_status(stored, is_beyond ? 416 : 206);
    const std::string part = is_beyond ? "*"
                                       : std::to_string(range->offset) + "-" +
                                             std::to_string(range->offset + range->length - 1);
    stored.fields.emplace_back("Content-Range", "bytes " + part + "/" + std::to_string(body_bytes));
    return {std::move(stored), range->offset, range->length};
}

}  // namespace asterias::caching
