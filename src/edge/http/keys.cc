// /v1/kv: strings as resources, with the conditional requests of RFC 9110, section 13.
//
// An ETag is the cluster and the version that WATCH compares. That version is made of the group and
// the revision of the last write. A group never repeats a revision, and a key that moves takes a
// new one of its new group, so no earlier tag of a key matches again. In the mode `ap` the version
// is a digest of the key's state, which is equal on copies that agree.
#include <algorithm>
#include <array>
#include <charconv>

#include "edge/http/calls.h"
#include "edge/http/limits.def"
#include "edge/shared/api.h"
#include "wire/json/writer.h"

namespace asterias::edge_http {
namespace {

constexpr std::string_view kPrefix = "/v1/kv/";
constexpr uint64_t kPageKeys = 100;
constexpr size_t kPageBytesGoal = 1024 * 1024;
constexpr int kScansOfPage = 32;
constexpr std::string_view kNoConditions =
    "COORDINATION nothing was done: this keyspace has the mode ap, where another copy may change "
    "the key at the same time, so it takes no If-Match, and no If-None-Match for a write. Keep "
    "such keys in a keyspace of the mode cp";

// Appends an ETag header to `headers`, and returns a view of the tag inside that string.
std::string_view add_tag(std::string& headers, const std::string& cluster, int64_t version) {
    constexpr std::string_view kName = "ETag: ", kEnd = "\r\n";
    const size_t from = headers.size() + kName.size();
    std::array<char, 20> digits{};
    headers.reserve(from + cluster.size() + 2 * digits.size());
    headers.append(kName).append(1, '"').append(cluster).append(1, '-');
    headers.append(digits.data(), std::to_chars(digits.begin(), digits.end(), version).ptr);
    headers.append(1, '"').append(kEnd);
    return std::string_view(headers).substr(from, headers.size() - from - kEnd.size());
}

// Returns nullopt for a tag that this cluster has not made. A shell often removes the quotes.
// A proxy that compresses marks a tag as weak, but the tag still names one exact value.
std::optional<int64_t> version_of(const std::string& cluster, std::string_view tag) {
    if (tag.starts_with("W/")) tag.remove_prefix(2);
    if (tag.size() > 2 && tag.starts_with('"') && tag.ends_with('"'))
        tag = tag.substr(1, tag.size() - 2);
    if (!tag.starts_with(cluster + '-')) return std::nullopt;
    const uint64_t version = http::number_of(tag.substr(cluster.size() + 1)).value_or(0);
    if (version == 0 || version > INT64_MAX) return std::nullopt;
    return static_cast<int64_t>(version);
}

Response changed() {
    return problem(412,
                   "CHANGED nothing was done: the key is not as If-Match or If-None-Match "
                   "requires; read it again");
}

// Adds the request's preconditions to the call, and for a PUT to its command. Returns an error
// response if they are invalid.
std::optional<Response> add_conditions(const std::string& cluster, const Request& request,
                                       edge::Call& call, api::Set& set) {
    const auto same = request.header("if-match"), other = request.header("if-none-match");
    const bool put = request.method == "PUT";
    if (other && request.changes()) {
        if (!put || other != "*" || same)
            return problem(400, "ERR a write takes If-Match, or for PUT If-None-Match: *");
        set.nx = true;
    }
    set.xx = same == "*" && put;
    if (!same || same == "*") return std::nullopt;
    if (same->contains(',')) return problem(400, "ERR If-Match takes one ETag, or *");
    call.if_version = version_of(cluster, *same);
    return call.if_version ? std::nullopt : std::optional(changed());
}

// The headers keep a browser from rendering or running the value, or sharing it across origins.
Response value_of(const edge::Answer& answer) {
    if (answer.reply.kind == kv::Reply::Kind::Nil)
        return problem(404, "NOTFOUND there is no such key");
    const execute::Evidence& evidence = answer.evidence;
    std::string headers =
        "Content-Security-Policy: sandbox\r\nCross-Origin-Resource-Policy: same-origin\r\n";
    if (evidence.mode != dial::Mode::Ap)
        headers += "Asterias-Term: " + std::to_string(evidence.term.value) +
                   "\r\nAsterias-Revision: " + std::to_string(evidence.revision()) + "\r\n";
    return {200, "application/octet-stream", answer.reply.text, std::move(headers)};
}

std::string pattern_of(std::string_view prefix, std::string_view rest) {
    std::string pattern;
    for (const char c : prefix) {
        if (std::string_view("*?[]\\").contains(c)) pattern += '\\';
        pattern += c;
    }
    return pattern.append(rest.empty() ? "*" : rest);
}

// Proxies rewrite slashes and dots in a path, so the key may be given in the query instead.
std::expected<std::string, Response> take_key(Request& request) {
    if (request.path.size() > kPrefix.size()) {
        auto key = http::percent_decoded(std::string_view(request.path).substr(kPrefix.size()));
        if (key) return std::move(*key);
        return std::unexpected(
            problem(400, "ERR the key has a broken escape; write a percent sign as %25"));
    }
    if (auto given = request.query.extract("key")) return std::move(given.mapped());
    return std::unexpected(
        problem(400, "ERR the key is missing; use /v1/kv/KEY or /v1/kv?key=KEY"));
}

}  // namespace

port::Task<Response> serve_key(Calls& calls, Request& request) {
    const bool put = request.method == "PUT", deletes = request.method == "DELETE";
    const auto key = take_key(request);
    if (!key) co_return key.error();
    auto refusal = put ? check_query(request, {"db", "ttl"}) : check_query(request, {"db"});
    if (refusal) co_return std::move(*refusal);
    if (put && request.header("content-range"))
        co_return problem(400, "ERR PUT replaces the whole value; to change a part, use SETRANGE");
    const api::Word name = *key;
    api::Set set{name, put ? std::exchange(request.body, {}) : Bytes()};
    if (const auto ttl = request.query.find("ttl"); ttl != request.query.end()) {
        if (http::number_of(ttl->second).value_or(0) == 0)
            co_return problem(400, "ERR ttl takes whole seconds from 1, not '" + ttl->second + "'");
        set.ex = ttl->second;
    }
    edge::Call call;
    call.wants_version = true;
    const bool has_condition =
        request.header("if-match") || (request.changes() && request.header("if-none-match"));
    const auto given = request.query.find("db");
    const uint64_t database = given == request.query.end() || request.user.application() != 0
                                  ? request.user.application()
                                  : http::number_of(given->second).value_or(0);
    if (has_condition && calls.gateway().is_of_ap(*key, static_cast<uint16_t>(database)))
        co_return problem(422, kNoConditions);
    refusal = add_conditions(calls.cluster(), request, call, set);
    if (refusal) co_return std::move(*refusal);
    if (put)
        call.commands.push_back(set);
    else if (deletes)
        call.commands.push_back(api::Del{name});
    else
        call.commands.push_back(api::Get{name});

    const edge::Answer answer = co_await calls.run(request, std::move(call));
    if (answer.failed()) co_return response_of(answer);
    const bool missed =
        answer.reply.kind == kv::Reply::Kind::Nil || (deletes && answer.reply.integer == 0);
    if (missed && (put || request.header("if-match"))) co_return changed();
    Response response = request.changes() ? response_of(answer) : value_of(answer);
    if (answer.version > 0) {
        const std::string_view tag = add_tag(response.headers, calls.cluster(), answer.version);
        if (!put && names_tag(request.header("if-none-match").value_or(""), tag))
            response.code = 304;
    }
    co_return std::move(response);
}

// One page may need several SCANs, because a SCAN counts examined keys and stays in one keyspace.
port::Task<Response> list_keys(Calls& calls, Request& request) {
    if (auto refusal = check_query(request, {"db", "prefix", "match", "type", "limit", "cursor"}))
        co_return std::move(*refusal);
    auto& query = request.query;
    const uint64_t limit =
        query["limit"].empty() ? kPageKeys : http::number_of(query["limit"]).value_or(0);
    if (limit == 0 || limit > kPageKeysMax)
        co_return problem(400, "ERR limit takes a number from 1 to 10000 (http-page-keys-max)");
    constexpr std::string_view kTypes[] = {"",    "string", "hash",   "list",
                                           "set", "zset",   "stream", "rejson-rl"};
    if (std::ranges::count(kTypes, http::lower(query["type"])) == 0)
        co_return problem(400, "ERR type takes string, hash, list, set, zset, stream or ReJSON-RL");
    const std::string pattern = pattern_of(query["prefix"], query["match"]);
    std::string cursor = query["cursor"].empty() ? "0" : query["cursor"];
    json::Array keys;
    uint64_t found = 0;
    for (int i = 0; i < kScansOfPage && found < limit && keys.text().size() < kPageBytesGoal; ++i) {
        api::Scan scan{.cursor = cursor, .match = pattern, .count = limit - found};
        if (!query["type"].empty()) scan.type = query["type"];
        edge::Call call;
        call.commands.push_back(scan);
        call.keeps_cursor = i == 0;  // so that the client can ask for this page again
        const edge::Answer answer = co_await calls.run(request, std::move(call));
        if (answer.failed()) co_return response_of(answer);
        for (const kv::Reply& key : answer.reply.items[1].items)
            keys.add(json::Data{key.text.view()});
        found += answer.reply.items[1].items.size();
        cursor = answer.reply.items[0].text.str();
        if (cursor == "0") break;
    }
    const auto next = cursor == "0" ? std::nullopt : std::optional(cursor);
    co_return json_response(json::Object().add("keys", keys).add("cursor", next).text());
}

}  // namespace asterias::edge_http
