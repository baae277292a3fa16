// /v1/service/OPERATION: the commands SERVICE.OPERATION, with names for their arguments. Those of
// a search stand in the query, and those of a change in a JSON object in the body.
#include <algorithm>

#include "edge/http/calls.h"
#include "wire/json/json.h"

namespace asterias::edge_http {
namespace {

constexpr std::string_view kServicePrefix = "/v1/service/";

struct Member {
    enum class Form : uint8_t { Required, Option, Flag, Pairs };
    std::string_view operations;  // that take it, each between blanks
    std::string_view name;
    Form form;
    std::string_view keyword{};
};
using Form = Member::Form;

// Required ones stand in the order of the command.
constexpr Member kMembers[] = {
    {" register deregister renew link unlink ", "name", Form::Required},
    {" register deregister renew ", "id", Form::Required},
    {" register ", "address", Form::Required},
    {" register ", "port", Form::Required},
    {" link ", "target", Form::Required},
    {" register ", "ttl_ms", Form::Option, "TTL"},
    {" register ", "weight", Form::Option, "WEIGHT"},
    {" register ", "attributes", Form::Pairs, "ATTRIBUTE"},
    {" register ", "tcp", Form::Flag, "TCP"},
    {" register ", "http", Form::Option, "HTTP"},
    {" register ", "check_port", Form::Option, "CHECKPORT"},
    {" register ", "every_ms", Form::Option, "EVERY"},
    {" register ", "timeout_ms", Form::Option, "TIMEOUT"},
    {" register ", "failures", Form::Option, "FAILURES"},
    {" find watch ", "name", Form::Option, "NAME"},
    {" find watch ", "id", Form::Option, "ID"},
    {" list find watch ", "under", Form::Option, "UNDER"},
    {" find watch ", "where", Form::Option, "WHERE"},
    {" find watch ", "all", Form::Flag, "ALL"},
    {" list find ", "after", Form::Option, "AFTER"},
    {" watch ", "cursor", Form::Option, "CURSOR"},
    {" watch ", "wait_ms", Form::Option, "WAIT"},
    {" list find watch ", "limit", Form::Option, "COUNT"},
    {" list find watch ", "stale", Form::Flag, "STALE"},
};

std::unexpected<Error> refuse_member(std::string_view name, std::string_view why) {
    return fail(Errc::InvalidArgument, std::string(name).append(" ").append(why));
}

Result<json::Value> members_of(const Request& request) {
    using Kind = json::Value::Kind;
    if (request.changes()) {
        auto body = json::parse(request.body);
        if (!body) return refuse_member("the body", "is not JSON: " + body.error().context);
        if (body->kind != Kind::Object) return refuse_member("the body", "must be a JSON object");
        return body;
    }
    json::Value query{Kind::Object, {}, {}};
    for (const auto& [name, value] : request.query) {
        query.items.push_back({Kind::String, Bytes::copy(name), {}});
        query.items.push_back({Kind::String, Bytes::copy(value), {}});
    }
    return query;
}

Result<> add_member(const Member& member, const json::Value& value, resp::Request& words) {
    using Kind = json::Value::Kind;
    const auto is_scalar = [](const json::Value& one) {
        return one.kind != Kind::Null && one.kind < Kind::Array;
    };
    if (member.form == Form::Pairs) {
        if (value.kind != Kind::Object || !std::ranges::all_of(value.items, is_scalar))
            return refuse_member(member.name, "takes an object of strings and numbers");
        for (size_t i = 0; i < value.items.size(); ++i) {
            if (i % 2 == 0) words.push_back(Bytes::literal(member.keyword));
            words.push_back(value.items[i].text);
        }
        return {};
    }
    if (!is_scalar(value)) return refuse_member(member.name, "takes a single value");
    const std::string_view text = value.text.view();
    if (member.form == Form::Flag && (text == "false" || text == "0")) return {};
    if (member.form == Form::Flag && text != "true" && text != "1" && !text.empty())
        return refuse_member(member.name, "takes true or false");
    if (member.form != Form::Required) words.push_back(Bytes::literal(member.keyword));
    if (member.form != Form::Flag) words.push_back(value.text);
    return {};
}

Result<resp::Request> service_command_of(const Request& request) {
    const std::string operation = request.path.substr(kServicePrefix.size());
    const json::Value given = TRY(members_of(request));
    resp::Request words;
    words.push_back(Bytes::copy("service." + operation));
    std::string known = " ";
    for (const Member& member : kMembers) {
        if (!member.operations.contains(" " + operation + " ")) continue;
        known.append(member.name).append(" ");
        const json::Value* value = given.find(member.name);
        if (value && value->kind != json::Value::Kind::Null)
            TRY(add_member(member, *value, words));
        else if (member.form == Form::Required)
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

}  // namespace

port::Task<Response> serve_services(Calls& calls, Request& request) {
    if (request.changes() && !request.query.empty())
        co_return problem(400, "ERR this request takes a JSON object in its body, and no query");
    auto words = service_command_of(request);
    if (!words) co_return problem(400, "ERR " + words.error().context);
    edge::Call call;
    call.commands.push_back(std::move(*words));
    const edge::Answer answer = co_await calls.run(request, std::move(call));
    if (!request.changes() && !answer.failed()) co_return json_response(json_of(answer.reply));
    Response response = response_of(answer);
    response.took_effect = request.changes();
    co_return std::move(response);
}

}  // namespace asterias::edge_http
