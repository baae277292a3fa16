#include "edge/flow/http.h"

#include "edge/http/api.h"
#include "facet/flow/requests.h"
#include "proto/http/url.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_flow {
namespace {

using edge_http::json_response, edge_http::Response;

Response not_ended() {
    Response response = json_response(json::Object().add("ended", false).text(), 202);
    response.headers = "Retry-After: 1\r\nAsterias-Pending: 1\r\n";
    return response;
}

// Builds the response that a service returned, with the headers that describe its body. The sandbox
// policy keeps a browser from treating the service's page as a page of this node.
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

Response flow_response_of(resp::CommandId command, std::string_view name,
                          const edge::Answer& answer) {
    const kv::Reply& reply = answer.reply;
    if (answer.failed()) {
        Response refusal = edge_http::response_of(answer);
        const std::string_view code = errors::code_word(reply.text.view());
        refusal.headers.append("Asterias-Error: ").append(code) += "\r\n";
        return refusal;
    }
    if (reply.kind == kv::Reply::Kind::Nil || reply.kind == kv::Reply::Kind::NilArray)
        return not_ended();
    if (command == resp::CommandId::FlowStart) return accepted_run("show", name, reply.text.view());
    if (command == resp::CommandId::FlowResult) return stored_response(reply);
    return reply.kind == kv::Reply::Kind::Bulk ? json_response(reply.text.str())
                                               : edge_http::response_of(answer);
}

// All arguments outlive the task.
port::Task<Response> serve_flow(edge_http::Calls& calls, edge_http::Request& request,
                                const grammar::Command& command) {
    // The commands would read wait_ms=0 as waiting forever.
    if (const auto wait = request.query.find("wait_ms");
        wait != request.query.end() && http::number_of(wait->second) == 0U)
        wait->second = "1";
    auto words = edge_http::words_of(command, request);
    if (!words) co_return edge_http::problem(400, "ERR " + words.error().context);
    const Bytes name = command.id == resp::CommandId::FlowStart ? (*words)[1] : Bytes();
    edge::Call call;
    call.commands.push_back(std::move(*words));
    const edge::Answer answer = co_await calls.run(request, std::move(call));
    Response response = flow_response_of(command.id, name.view(), answer);
    response.took_effect = request.changes();
    co_return std::move(response);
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

void add_routes(edge_http::Api& api) { api.add_commands(flow::command_table(), serve_flow); }

}  // namespace asterias::edge_flow
