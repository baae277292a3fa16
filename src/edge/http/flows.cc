// /v1/flows: the commands FLOW.*, with names for their arguments. Those of a read stand in the
// query, and those of a change in a JSON object in the body.
#include "edge/http/calls.h"
#include "edge/http/members.h"
#include "proto/http/percent.h"
#include "wire/errors/kinds.h"
#include "wire/json/document.h"

namespace asterias::edge_http {
namespace {

constexpr std::string_view kFlowWaitMsUsual = "30000";

// Required ones stand in the order of the command.
constexpr Member kFlowMembers[] = {
    {" start signal cancel retry skip delete show wait result ", "name", Member::Form::Required},
    {" start ", "definition", Member::Form::Required},
    {" signal cancel retry skip delete show wait result ", "id", Member::Form::Required},
    {" signal ", "signal", Member::Form::Required},
    {" wait ", "wait_ms", Member::Form::Required},
    {" result ", "wait_ms", Member::Form::Option, "WAIT"},
    {" start ", "input", Member::Form::Option, "INPUT"},
    {" start ", "id", Member::Form::Option, "ID"},
    {" signal ", "data", Member::Form::Option, "DATA"},
    {" retry skip ", "step", Member::Form::Option, "STEP"},
    {" list ", "name", Member::Form::Option, "NAME"},
    {" list ", "state", Member::Form::Option, "STATE"},
    {" list ", "after", Member::Form::Option, "AFTER"},
    {" list ", "limit", Member::Form::Option, "COUNT"},
};

Result<json::Value> flow_members_of(const std::string& operation, Request& request) {
    if (operation == "flow.wait") request.query.emplace("wait_ms", kFlowWaitMsUsual);
    // The commands wait for ever with 0.
    if (const auto wait = request.query.find("wait_ms");
        wait != request.query.end() && http::number_of(wait->second) == 0U)
        wait->second = "1";
    if (!request.changes()) return members_in_query(request);
    json::Value given = TRY(members_in_body(request));
    for (size_t i = 0; i < given.items.size(); i += 2) {
        const std::string_view name = given.items[i].text.view();
        json::Value& value = given.items[i + 1];
        const bool is_text = value.kind == json::Value::Kind::String;
        if (value.kind != json::Value::Kind::Null &&
            (name == "input" || name == "data" || (name == "definition" && !is_text)))
            value = {json::Value::Kind::String, Bytes::copy(json::document_of(value)), {}};
    }
    return given;
}

Response not_ended() {
    Response response = json_response(json::Object().add("ended", false).text(), 202);
    response.headers = "Retry-After: 1\r\nAsterias-Pending: 1\r\n";
    return response;
}

// The headers that describe the body. The sandbox keeps a page of a service from acting as one of
// this node.
Response stored_response(const kv::Reply& reply) {
    Response response{.code = static_cast<int>(reply.items[0].integer),
                      .body = reply.items[2].text};
    response.headers = "Asterias-Stored: 1\r\nContent-Security-Policy: sandbox\r\n";
    const std::vector<kv::Reply>& headers = reply.items[1].items;
    for (size_t i = 0; i + 1 < headers.size(); i += 2)
        for (const char* name : {"content-type", "content-encoding", "content-language", "etag"})
            if (http::is_named(headers[i].text.view(), name))
                response.headers +=
                    headers[i].text.str() + ": " + headers[i + 1].text.str() + "\r\n";
    return response;
}

Response flow_response_of(const std::string& operation, const json::Value& given,
                          const edge::Answer& answer) {
    const kv::Reply& reply = answer.reply;
    if (answer.failed()) {
        Response refusal = response_of(answer);
        const std::string_view code = errors::code_word(reply.text.view());
        refusal.headers.append("Asterias-Error: ").append(code) += "\r\n";
        return refusal;
    }
    if (reply.kind == kv::Reply::Kind::Nil || reply.kind == kv::Reply::Kind::NilArray)
        return not_ended();
    if (operation == "flow.start")
        return accepted_run("show", given.string("name"), reply.text.view());
    if (operation == "flow.result") return stored_response(reply);
    return reply.kind == kv::Reply::Kind::Bulk ? json_response(reply.text.str())
                                               : response_of(answer);
}

}  // namespace

Response accepted_run(std::string_view page, std::string_view name, std::string_view id) {
    Response response = json_response(json::Object().add("name", name).add("id", id).text(), 202);
    response.headers.append("Location: /v1/flows/").append(page);
    response.headers +=
        "?name=" + http::percent_encoded(name) + "&id=" + http::percent_encoded(id) + "\r\n";
    response.took_effect = true;
    return response;
}

port::Task<Response> serve_flows(Calls& calls, Request& request) {
    const std::string verb = request.path.substr(request.path.rfind('/') + 1);
    const std::string operation =
        "flow." + (verb == "flows" ? request.changes() ? "start" : "list" : verb);
    const auto given = flow_members_of(operation, request);
    if (!given) co_return problem(400, "ERR " + given.error().context);
    auto words = words_of(kFlowMembers, operation, *given);
    if (!words) co_return problem(400, "ERR " + words.error().context);
    edge::Call call;
    call.commands.push_back(std::move(*words));
    const edge::Answer answer = co_await calls.run(request, std::move(call));
    Response response = flow_response_of(operation, *given, answer);
    response.took_effect = request.changes();
    co_return std::move(response);
}

}  // namespace asterias::edge_http
