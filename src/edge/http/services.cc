// /v1/service/OPERATION: the commands SERVICE.OPERATION, with names for their arguments. Those of
// a search stand in the query, and those of a change in a JSON object in the body.
#include "edge/http/calls.h"
#include "edge/http/members.h"

namespace asterias::edge_http {
namespace {

constexpr std::string_view kServicePrefix = "/v1/service/";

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

Result<resp::Request> service_command_of(const Request& request) {
    const json::Value given =
        request.changes() ? TRY(members_in_body(request)) : members_in_query(request);
    return words_of(kMembers, "service." + request.path.substr(kServicePrefix.size()), given);
}

}  // namespace

port::Task<Response> serve_services(Calls& calls, Request& request) {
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
