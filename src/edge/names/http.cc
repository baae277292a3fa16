// /v1/call/NAME/PATH: a request to a service, as SERVICE.CALL, or as FLOW.CALL if it is queued.
#include "edge/flow/http.h"

#include <algorithm>

#include "edge/http/api.h"
#include "facet/flow/api.h"
#include "facet/route/api.h"
#include "port/sync.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_names {
namespace {

using edge_http::Calls, edge_http::problem, edge_http::Request, edge_http::Response,
    edge_http::response_of;

constexpr std::string_view kCallPrefix = "/v1/call/";

// Returns true for headers that are not forwarded to the service. Cookies are among them, because a
// browser also sends the cookies of other programs on the node's host.
bool stays_here(const Request& request, const std::string& name) {
    constexpr std::string_view kOwn[] = {"authorization", "cookie", "asterias-timeout",
                                         "asterias-page"};
    return http::known_field(name) != http::Known::Other || std::ranges::count(kOwn, name) > 0 ||
           std::ranges::count(
               http::items_of(http::lower(request.header("connection").value_or(""))), name) > 0;
}

// RFC 7240, section 4.1.
bool wants_queue(const Request& request) {
    return std::ranges::any_of(request.fields, [](const auto& field) {
        return field.first == "prefer" &&
               std::ranges::count(http::items_of(http::lower(field.second)), "respond-async") > 0;
    });
}

resp::Request call_words(const Request& request, std::string_view service, std::string target,
                         bool is_queued) {
    if (request.target.contains('?')) target += '?' + request.query_text;
    api::Pairs headers;
    for (const auto& [name, value] : request.fields)
        if (!stays_here(request, name) && !(is_queued && name == "prefer"))
            headers.emplace_back(name, value);
    const api::Option timeout = request.header("asterias-timeout");
    if (!is_queued)
        return api::ServiceCall{service,      request.method,     target,
                                request.body, std::move(headers), timeout};
    return api::FlowCall{service,
                         request.method,
                         target,
                         request.body,
                         std::move(headers),
                         timeout,
                         request.header("idempotency-key")};
}

Response call_refusal(const edge::Answer& answer) {
    const std::string_view text = answer.reply.text.view(), code = errors::code_word(text);
    const bool is_limited = errors::is(text, errors::Limit);
    Response response = is_limited ? problem(429, text) : response_of(answer);
    response.headers.append("Asterias-Error: ").append(code).append("\r\n");
    constexpr std::string_view kWait = "Try again in ";
    if (const size_t at = text.find(kWait); is_limited && at != text.npos) {
        std::string_view rest = text.substr(at + kWait.size());
        response.headers.append("Retry-After: ").append(http::cut(rest, " ")).append("\r\n");
    }
    return response;
}

// Builds the HTTP response from the service's reply. A browser gives it the dashboard's origin, so
// it must not run as a web page, or set cookies or other state for that origin.
Response relayed(const kv::Reply& reply, bool is_head) {
    constexpr std::string_view kLeftOut[] = {"date",
                                             "set-cookie",
                                             "clear-site-data",
                                             "alt-svc",
                                             "strict-transport-security",
                                             "service-worker-allowed"};
    Response response{.code = static_cast<int>(reply.items[0].integer),
                      .body = reply.items[2].text};
    response.took_effect = true;
    response.omits_body = is_head;
    response.headers = "Content-Security-Policy: sandbox\r\n";
    const std::vector<kv::Reply>& headers = reply.items[1].items;
    for (size_t i = 0; i + 1 < headers.size(); i += 2) {
        const std::string name = http::lower(headers[i].text.view());
        if (std::ranges::count(kLeftOut, name) == 0 && !name.starts_with("access-control-"))
            response.headers += headers[i].text.str() + ": " + headers[i + 1].text.str() + "\r\n";
    }
    return response;
}

// Both arguments outlive the task.
port::Task<Response> serve_call(Calls& calls, Request& request) {
    std::string_view rest = std::string_view(request.path).substr(kCallPrefix.size());
    const std::string service = http::percent_decoded(http::cut(rest, "/")).value_or("");
    const bool is_queued = wants_queue(request);
    edge::Call call;
    call.commands.push_back(call_words(request, service, "/" + std::string(rest), is_queued));
    call.peer = request.peer;
    call.user = request.user;
    const std::vector<edge::Span> sends = calls.carry(request, call, trace::IfOwn::Replace);
    port::OneShot<edge::Answer> answered(calls.gateway().shard);
    request.has_run = true;
    calls.gateway().run(std::move(call),
                        [&answered](edge::Answer answer) { answered.set(std::move(answer)); });
    const edge::Answer answer = co_await answered;
    edge::end_sends(sends, answer.reply);
    if (answer.failed()) co_return call_refusal(answer);
    co_return is_queued ? edge_flow::accepted_run("result", service, answer.reply.text.view())
                        : relayed(answer.reply, request.method == "HEAD");
}

}  // namespace

void add_routes(edge_http::Api& api) {
    api.add("/v1/call/*", "GET, POST, PUT, PATCH, DELETE, OPTIONS", serve_call);
}

}  // namespace asterias::edge_names
