#include "edge/http/members.h"

#include <algorithm>

#include "wire/json/document.h"

namespace asterias::edge_http {
namespace {

std::unexpected<Error> refuse_member(std::string_view name, std::string_view why) {
    return fail(Errc::InvalidArgument, std::string(name).append(" ").append(why));
}

bool is_scalar(const json::Value& one) {
    return one.kind != json::Value::Kind::Null && one.kind < json::Value::Kind::Array;
}

Result<> add_member(const Member& member, const json::Value& value, resp::Request& words) {
    using enum Member::Form;
    const bool is_object = value.kind == json::Value::Kind::Object;
    const bool is_flat = std::ranges::all_of(value.items, is_scalar);
    if (member.form == Pairs && (!is_object || !is_flat))
        return refuse_member(member.name, "takes an object of strings and numbers");
    if (member.form == Pairs ||
        (member.form == List && !is_object && is_flat && !value.items.empty())) {
        for (size_t i = 0; i < value.items.size(); ++i) {
            if (is_object && i % 2 == 0) words.push_back(Bytes::literal(member.keyword));
            words.push_back(value.items[i].text);
        }
        return {};
    }
    if (member.form == Table) {
        words.push_back(Bytes::literal(member.keyword));
        words.push_back(is_scalar(value) ? value.text : Bytes::copy(json::document_of(value)));
        return {};
    }
    if (!is_scalar(value))
        return refuse_member(member.name, member.form == List
                                              ? "takes a string, or an array of strings"
                                              : "takes a single value");
    const std::string_view text = value.text.view();
    if (member.form == Flag && (text == "false" || text == "0")) return {};
    if (member.form == Flag && text != "true" && text != "1" && !text.empty())
        return refuse_member(member.name, "takes true or false");
    if (!member.keyword.empty()) words.push_back(Bytes::literal(member.keyword));
    if (member.form != Flag) words.push_back(value.text);
    return {};
}

}  // namespace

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

Result<resp::Request> words_of(std::span<const Member> table, const std::string& operation,
                               const json::Value& given, const Bytes& body) {
    using enum Member::Form;
    resp::Request words;
    words.push_back(Bytes::copy(operation));
    const std::string whole = " " + operation + " ";
    const std::string verb = " " + whole.substr(whole.find('.') + 1);
    std::string known = " ";
    for (const Member& member : table) {
        if (!member.operations.contains(whole) && !member.operations.contains(verb)) continue;
        if (member.form == Body) {
            words.push_back(body);
            continue;
        }
        known.append(member.name).append(" ");
        const json::Value* value = given.find(member.name);
        if (value && value->kind != json::Value::Kind::Null)
            TRY(add_member(member, *value, words));
        else if (member.form == Required || member.form == List)
            return refuse_member(member.name, "is missing");
    }
    for (size_t i = 0; i < given.items.size(); i += 2)
        if (const std::string name = given.items[i].text.str();
            name.contains(' ') || !known.contains(" " + name + " "))
            return refuse_member(
                "'" + name.substr(0, 64) + "'",
                "is unknown; this request takes:" + known.substr(0, known.size() - 1));
    return words;
}

}  // namespace asterias::edge_http
