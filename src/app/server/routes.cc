#include "app/server/routes.h"

#include <algorithm>

#include "app/admin/all/table.h"
#include "app/server/children/restorer.h"
#include "app/server/gateways.h"
#include "edge/http/calls.h"
#include "edge/http/pages.h"
#include "edge/shared/users/sight.h"
#include "edge/site/route.h"
#include "service/cluster/health/findings.h"
#include "service/cluster/health/probes.h"
#include "service/cluster/services.h"
#include "service/node/node.h"

namespace asterias::app {
namespace {

using edge_http::Request;
using edge_http::Rule;

int status_of(Errc code) {
    switch (code) {
        case Errc::InvalidArgument:
            return 400;
        case Errc::NotFound:
            return 404;
        case Errc::Conflict:
            return 409;
        case Errc::Timeout:
        case Errc::Closed:
            return 504;  // the change may be done, or still running
        default:
            return 503;
    }
}

// `request` outlives the result.
node::MayRead read_rights(const Request& request) {
    return [&request](std::string_view key) {
        const users::Rights* rules = request.user.restrictions();
        return !rules || rules->allows(users::Space::Key, users::kRead, key);
    };
}

// Adds the secret parameters, which are the members of the body.
Result<void> take_secrets(const AdminCommand& command, const Operation& operation,
                          const Request& request, Arguments& arguments) {
    for (const Parameter& parameter : command.parameters_of(operation)) {
        if (!parameter.secret) continue;
        const auto body = json::parse(request.body.empty() ? Bytes::literal("{}") : request.body);
        if (arguments.has(parameter.name) || !body || body->kind != json::Value::Kind::Object)
            return fail(
                Errc::InvalidArgument,
                parameter.name + " may have secrets, so it belongs in a JSON object in the body");
        arguments.values[parameter.name] = body->string(parameter.name);
    }
    return {};
}

// `command` and `request` outlive this task and the task of the next function.
AdminReply dispatch(const AdminCommand& command, AdminTarget target, const Request& request) {
    Arguments arguments{request.query, request.body.str()};
    const auto operation = CO_TRY(command.operation_for(request.changes(), arguments.op()));
    if (!operation) co_return fail(Errc::NotFound, "there is no page " + request.path);
    arguments.values["op"] = (operation)->name;
    CO_TRY(take_secrets(command, *operation, request, arguments));
    target.user = request.user.shown_name();
    target.address = request.peer.address;
    target.viewer = &request.user;
    target.is_encrypted = request.encrypted;
    co_return co_await operation->handler(target, arguments);
}

port::Task<edge_http::Response> respond(const AdminCommand& command, AdminTarget target, Rule rule,
                                        const Request& request) {
    if (rule != Rule::Order) target.may_read = read_rights(request);
    auto reply = co_await dispatch(command, target, request);
    if (reply) co_return edge_http::json_response(std::move(*reply).text());
    const int code = status_of(reply.error().code);
    const auto error = json::Object().add("error", reply.error().context);
    if (rule == Rule::Order) co_return edge_http::json_response(error.text(), code);
    co_return edge_http::problem(code, reply.error().context, error);
}

port::Task<std::string> status_text(AdminTarget target) {
    const auto row = std::ranges::find(admin_commands(), "status", &AdminCommand::name);
    const Arguments none;
    auto reply = co_await row->operations.front().handler(target, none);
    CHECK(reply.has_value(), "a node always knows its status");
    co_return std::move(*reply).text();
}

port::Task<std::vector<edge_http::Check>> checks(port::Task<std::vector<node::Check>> asked,
                                                 std::string unapplied = "") {
    std::vector<edge_http::Check> told;
    for (auto& check : co_await std::move(asked))
        told.push_back({std::move(check.name), std::move(check.trouble)});
    if (!unapplied.empty()) told.push_back({"apply", std::move(unapplied)});
    co_return told;
}

edge_http::Response metrics_response(const Result<std::string>& page) {
    if (!page)
        return edge_http::problem(page.error().code == Errc::Limit ? 400 : 503,
                                  page.error().context);
    return {200, "text/plain; version=0.0.4; charset=utf-8", Bytes::copy(*page)};
}

// All arguments outlive the task.
port::Task<edge_http::Response> feature_metrics(const node::Feature& feature,
                                                node::ClusterAccess& access,
                                                const Request& request) {
    if (auto refusal = edge_http::check_query(request, {"prefix"})) co_return std::move(*refusal);
    std::string prefix = request.query.empty() ? "" : request.query.begin()->second;
    node::MayRead may_read = read_rights(request);
    if (edge::sees_all_state(request.user)) may_read = [](std::string_view) { return true; };
    const auto page = co_await feature.metrics(access, std::move(prefix), std::move(may_read));
    co_return metrics_response(page);
}

// The page has no names, so it is the same for all users. `diagnoser` outlives the task.
port::Task<edge_http::Response> why_metrics(node::Diagnoser& diagnoser) {
    const auto found = co_await diagnoser.diagnose("");
    if (!found) co_return metrics_response(std::unexpected(found.error()));
    co_return metrics_response(node::metrics_of_findings(found->findings));
}

}  // namespace

void add_operator_routes(edge_http::Door& door, node::Node& node, const config::Loaded& running,
                         edge::Guard& guard, const Gateways& gateways, AppRestorer& restorer,
                         std::function<std::string()> unapplied,
                         std::function<std::string()> metrics) {
    node::ClusterAccess& access = node.cluster().access();
    AdminTarget target{node.cluster(), access, running, guard, node.backups()};
    target.site = &node.site();
    target.gateway = [&gateways] { return gateways.first(); };
    target.clients_need_tls = [&gateways] { return gateways.clients_need_tls(); };
    target.restore_application = std::bind_front(&AppRestorer::answer, &restorer);
    door.add(edge_site::link_route(node.site()));
    const auto catch_up = std::make_shared<node::CatchUp>();
    add_pages(door, {.metrics = std::move(metrics),
                     .status = [target] { return status_text(target); },
                     .live = [&access] { return checks(node::check_live(access)); },
                     .ready = [&access] { return checks(node::check_ready(access)); },
                     .node_ready =
                         [&access, &assessor = node.cluster().assessor(), catch_up,
                          unapplied = std::move(unapplied)] {
                             return checks(node::check_node(access, assessor, *catch_up),
                                           unapplied());
                         }});
    door.add({"/metrics/why", "GET", Rule::Operator,
              [&node](Request&) { return why_metrics(node.cluster().diagnoser()); }});
    for (const node::Feature& feature : access.features().all)
        if (feature.metrics)
            door.add({std::string(feature.metrics_path), "GET", Rule::Operator,
                      [&feature, &access](Request& request) {
                          return feature_metrics(feature, access, request);
                      }});
    for (const AdminCommand& command : admin_commands()) {
        if (!command.page.empty()) continue;
        const auto add = [&](std::string path, Rule rule) {
            door.add(
                {std::move(path), "GET, POST", rule, [&command, target, rule](Request& request) {
                     return respond(command, target, rule, request);
                 }});
        };
        const Rule closed = command.rights == Rights::Users ? Rule::Users : Rule::Operator;
        add(command.path(), command.rights == Rights::HttpOpen ? Rule::Order : closed);
        add(command.admin_path(), closed);
    }
}

}  // namespace asterias::app
