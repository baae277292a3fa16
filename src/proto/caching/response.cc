#include "proto/caching/response.h"

#include <algorithm>
#include <set>

#include "proto/http/request.h"

namespace asterias::caching {
namespace {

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

}  // namespace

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
