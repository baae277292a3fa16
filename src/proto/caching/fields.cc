#include "proto/caching/fields.h"

#include <algorithm>
#include <set>

#include "base/ascii.h"
#include "proto/caching/limits.def"
#include "proto/http/request.h"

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

}  // namespace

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

Directives directives_of(const http::Message& message, std::string_view header) {
    Directives found;
    for (const http::Field& field : message.fields)
        if (http::is_named(field.name, header))
            for (const std::string_view item : members_of(field.value))
                read_directive(item, found);
    return found;
}

Duration age_of(const http::Message& response) {
    const std::string_view age = response.header("age").value_or("");
    return seconds_in(http::trimmed(age.substr(0, age.find_first_of(",;")))).value_or(Duration());
}

std::optional<int64_t> date_in(const http::Message& message, std::string_view header) {
    const auto lines = std::ranges::count_if(
        message.fields, [header](const auto& field) { return http::is_named(field.name, header); });
    return lines == 1 ? http::parse_date(message.header(header).value_or("")) : std::nullopt;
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
    std::string joined;
    for (const std::string& name : names)
        joined.append(joined.empty() ? "" : ",").append(name);
    return joined;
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

}  // namespace asterias::caching
