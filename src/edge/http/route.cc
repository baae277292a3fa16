#include "edge/http/route.h"

#include <algorithm>

#include "base/hash.h"
#include "base/text.h"
#include "wire/json/document.h"

namespace asterias::edge_http {
namespace {

using Takes = grammar::Kind;

std::unexpected<Error> refuse_member(std::string_view name, std::string_view why) {
    return fail(Errc::InvalidArgument, std::string(name).append(" ").append(why));
}

bool is_scalar(const json::Value& one) {
    return one.kind != json::Value::Kind::Null && one.kind < json::Value::Kind::Array;
}

Result<> add_pairs(const grammar::Argument& argument, const json::Value& value,
                   resp::Request& words) {
    if (value.kind != json::Value::Kind::Object || !std::ranges::all_of(value.items, is_scalar))
        return refuse_member(argument.member(), "takes an object of strings and numbers");
    for (size_t i = 0; i < value.items.size(); ++i) {
        if (i % 2 == 0) words.push_back(Bytes::literal(argument.keyword()));
        words.push_back(value.items[i].text);
    }
    return {};
}

Result<> add_member(const grammar::Argument& argument, const json::Value& value,
                    resp::Request& words) {
    const Takes kind = argument.type.kind;
    if (kind == Takes::Pair) return add_pairs(argument, value, words);
    const bool is_list = argument.repeats() && !argument.is_option();
    if (is_list && value.kind == json::Value::Kind::Array && !value.items.empty() &&
        std::ranges::all_of(value.items, is_scalar)) {
        for (const json::Value& item : value.items)
            words.push_back(item.text);
        return {};
    }
    const bool is_document = kind == Takes::Json || (kind == Takes::Object && !is_scalar(value));
    if (!is_document && !is_scalar(value))
        return refuse_member(argument.member(), is_list ? "takes a string, or an array of strings"
                                                        : "takes a single value");
    const std::string_view text = value.text.view();
    if (argument.traits.omits_zero && text == "0") return {};
    if (kind == Takes::Switch && (text == "false" || text == "0")) return {};
    if (kind == Takes::Switch && text != "true" && text != "1" && !text.empty())
        return refuse_member(argument.member(), "takes true or false");
    if (argument.is_option()) words.push_back(Bytes::literal(argument.keyword()));
    if (kind != Takes::Switch)
        words.push_back(is_document ? Bytes::copy(json::document_of(value)) : value.text);
    return {};
}

// Ignores the form content type, because curl sends that type when its user gives none.
void add_media_type(std::string_view keyword, const Request& request, resp::Request& words) {
    const std::string_view type = request.header("content-type").value_or("");
    if (type.empty() || type == "application/x-www-form-urlencoded") return;
    words.push_back(Bytes::literal(keyword));
    words.push_back(Bytes::copy(type));
}

json::Value members_in_query(const Request& request) {
    using enum json::Value::Kind;
    json::Value query{Object, {}, {}};
    for (const auto& [name, value] : request.query) {
        query.items.push_back({String, Bytes::copy(name), {}});
        query.items.push_back({String, Bytes::copy(value), {}});
    }
    return query;
}

Result<json::Value> members_in_body(const Request& request) {
    if (!request.query.empty())
        return refuse_member("this request", "takes a JSON object in its body, and no query");
    auto body = json::parse(request.body);
    if (!body) return refuse_member("the body", "is not JSON: " + body.error().context);
    if (body->kind != json::Value::Kind::Object)
        return refuse_member("the body", "must be a JSON object");
    return body;
}

}  // namespace

Response json_response(std::string json, int code) {
    json += '\n';
    return {code, kJson, Bytes::copy(json)};
}

Response problem(int code, std::string_view detail, const json::Object& members) {
    const std::string_view word = detail.substr(0, detail.find(' '));
    const bool coded =
        word.size() > 2 && std::ranges::all_of(word, [](char c) { return c >= 'A' && c <= 'Z'; });
    json::Object body;
    body.add("title", http::reason_of(code)).add("status", code).add("code", coded ? word : "ERR");
    Response response = json_response(body.add("detail", detail).merge(members).text(), code);
    response.type = kProblem;
    if (code == 503 || code == 429) response.headers = "Retry-After: 1\r\n";
    return response;
}

port::Task<Response> at_once(Response response) { co_return std::move(response); }

bool names_tag(std::string_view condition, std::string_view tag) {
    return condition == "*" || condition.contains(tag);
}

Route file_route(std::string path, std::string_view type, const Bytes& content) {
    const std::string tag = '"' + std::to_string(stable_hash(content.view())) + '"';
    const std::string headers = "ETag: " + tag +
                                "\r\nContent-Security-Policy: default-src 'self'; img-src 'self' "
                                "blob:; media-src blob:; frame-ancestors "
                                "'none'; base-uri 'none'; form-action 'none'\r\n"
                                "Referrer-Policy: same-origin\r\n";
    return {std::move(path), "GET", Rule::File, [=](Request& request) {
                const bool known = names_tag(request.header("if-none-match").value_or(""), tag);
                return at_once({known ? 304 : 200, type, content, headers});
            }};
}

Result<resp::Request> words_of(const grammar::Command& command, const Request& request) {
    const bool is_query = !request.changes() || command.has_body();
    const json::Value given = is_query ? members_in_query(request) : TRY(members_in_body(request));
    resp::Request words;
    words.push_back(Bytes::literal(command.spec().name));
    std::vector<std::string> known;
    for (const grammar::Argument* argument : command.arguments()) {
        const Takes kind = argument->type.kind;
        if (kind == Takes::Body) words.push_back(request.body);
        if (kind == Takes::MediaType) add_media_type(argument->keyword(), request, words);
        if (argument->member().empty()) continue;
        const std::string& name = known.emplace_back(argument->member());
        json::Value value = given[name];
        if (is_query && kind == Takes::Pair) value = json::parse(value.text).value_or(value);
        if (value.kind != json::Value::Kind::Null)
            TRY(add_member(*argument, value, words));
        else if (!argument->is_option() && argument->traits.by_default)
            words.push_back(Bytes::copy(std::to_string(*argument->traits.by_default)));
        else if (!argument->is_option())
            return refuse_member(name, "is missing");
    }
    for (size_t i = 0; i < given.items.size(); i += 2)
        if (const std::string name = given.items[i].text.str(); !std::ranges::count(known, name))
            return refuse_member("'" + name.substr(0, 64) + "'",
                                 "is unknown; this request takes: " + join_text(known, " "));
    return words;
}

}  // namespace asterias::edge_http
