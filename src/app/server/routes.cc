#include "app/server/routes.h"

#include <charconv>

#include "app/config/cluster.h"
#include "edge/http/pages.h"
#include "runtime/epoll/host.h"
#include "service/node/node.h"
#include "wire/json/json.h"

namespace asterias::app {
namespace {

using edge_http::Request;
using edge_http::Rule;
// The node and the request outlive these tasks.
using Json = port::Task<Result<std::string>>;

// These two were released with status 404 for a POST.
Json why(node::Node& node, Request& request) {
    if (request.changes()) co_return fail(Errc::NotFound, "there is no page " + request.path);
    co_return co_await node.why_json(request.query["keyspace"]);
}

Json nodes(node::Node& node, Request& request) {
    if (request.changes()) co_return fail(Errc::NotFound, "there is no page " + request.path);
    co_return co_await node.nodes_json();
}

Json upgrade(node::Node& node, Request& request) {
    const std::string& op = request.query["op"];
    if (request.changes() && op != "finalize")
        co_return fail(Errc::InvalidArgument, "op must be finalize, not '" + op + "'");
    co_return co_await node.upgrade(request.changes());
}

Json keyspace(node::Node& node, Request& request) {
    auto order = node::keyspace_order_of(request.query, request.changes());
    if (!order) co_return std::unexpected(order.error());
    co_return co_await node.order_keyspace(std::move(*order));
}

Json replica(node::Node& node, Request& request) {
    node::Order order;
    order.keyspace = request.query["keyspace"];
    order.witness = request.query["witness"] == "1";
    order.force = request.query["force"] == "1";
    if (request.changes()) {
        const auto what = node::what_of(request.query["op"]);
        if (!what) co_return std::unexpected(what.error());
        order.what = *what;
    }
    for (const auto& [name, number] : {std::pair{"node", &order.node}, {"from", &order.from}}) {
        const std::string& text = request.query[name];
        const auto [end, ec] =
            std::from_chars(text.data(), text.data() + text.size(), number->value);
        if (!text.empty() && (ec != std::errc() || end != text.data() + text.size()))
            co_return fail(Errc::InvalidArgument,
                           std::string(name) + ": '" + text + "' is not a number");
    }
    co_return co_await node.order(order);
}

Json roster(node::Node& node, Request& request) {
    auto order = node::node_order_of(request.query, request.changes());
    if (!order) co_return std::unexpected(order.error());
    const std::string& host = order->to.host;
    if (!host.empty() && (!runtime::parse_host(host) || host == "0.0.0.0" || host == "::"))
        co_return fail(
            Errc::InvalidArgument,
            "'" + host + "' is not the address of a machine: give a numeric one, as for --host");
    co_return co_await node.roster().order(std::move(*order));
}

std::string object_of(const std::map<std::string, std::string>& texts) {
    std::string out;
    for (const auto& [name, text] : texts)
        out += (out.empty() ? "" : ",") + json::quoted(name) + ":" + json::quoted(text);
    return "{" + out + "}";
}

Json settings(node::ClusterAccess& access, const config::Loaded& running, Request& request) {
    if (request.changes()) {
        const std::string& op = request.query["op"];
        if (op != "set" && op != "unset")
            co_return fail(Errc::InvalidArgument, "op must be set or unset, not '" + op + "'");
        const auto value = op == "set" ? std::optional(request.query["value"]) : std::nullopt;
        const auto stored = co_await access.change_catalogue(
            [&](const catalogue::Catalogue& now) -> Result<catalogue::Catalogue> {
                return with_settings(
                    now, TRY(config::changed(now.settings, request.query["name"], value)));
            });
        if (!stored) co_return std::unexpected(stored.error());
    }
    if (const uint64_t wanted = std::strtoull(request.query["generation"].c_str(), nullptr, 10))
        co_await access.pause(node::ClusterAccess::kAsk, wanted - 1);
    co_return "{\"generation\":" + std::to_string(access.catalogue()->generation) +
        ",\"settings\":" + object_of(running.cluster) + ",\"unused\":" + object_of(running.unused) +
        "}";
}

struct Row {
    const char* name;
    std::string_view methods;
    Rule rule;
    Json (*answer)(node::Node&, Request&);
};

// Each row is served as /v1/NAME with its rule, and as /v1/admin/NAME with Rule::Operator. A new
// row takes Rule::Operator; Rule::Order is for those that were released without users.
constexpr Row kRows[] = {
    {"why", "GET, POST", Rule::Order, why},
    {"nodes", "GET, POST", Rule::Order, nodes},
    {"upgrade", "GET, POST", Rule::Order, upgrade},
    {"replica", "GET, POST", Rule::Order, replica},
    {"keyspace", "GET, POST", Rule::Order, keyspace},
    {"node", "GET, POST", Rule::Operator, roster},
};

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
            return 504;  // it may have been done, or go on
        default:
            return 503;
    }
}

port::Task<edge_http::Response> respond(Json task, Rule rule) {
    auto result = co_await std::move(task);
    if (result) co_return edge_http::json_response(std::move(*result));
    const int code = status_of(result.error().code);
    const std::string member = "\"error\":" + json::quoted(result.error().context);
    if (rule == Rule::Order) co_return edge_http::json_response("{" + member + "}", code);
    co_return edge_http::problem(code, result.error().context, "," + member);
}

port::Task<std::vector<edge_http::Check>> checks(port::Task<std::vector<node::Check>> asked) {
    std::vector<edge_http::Check> told;
    for (auto& check : co_await std::move(asked))
        told.push_back({std::move(check.name), std::move(check.trouble)});
    co_return told;
}

}  // namespace

void add_config_route(edge_http::Door& door, node::Node& node, const config::Loaded& running) {
    for (const char* path : {"/v1/config", "/v1/admin/config"})
        door.add({path, "GET, POST", Rule::Operator, [&node, &running](Request& request) {
                      return respond(settings(node.access(), running, request), Rule::Operator);
                  }});
}

void add_operator_routes(edge_http::Door& door, node::Node& node,
                         std::function<std::string()> metrics) {
    add_pages(door, {.metrics = std::move(metrics),
                     .status = [&node] { return node.status_json(); },
                     .live = [&node] { return checks(node.live()); },
                     .ready = [&node] { return checks(node.ready()); }});
    const auto add = [&](const std::string& prefix, const Row& row, Rule rule) {
        door.add({prefix + row.name, row.methods, rule, [&node, &row, rule](Request& request) {
                      return respond(row.answer(node, request), rule);
                  }});
    };
    for (const Row& row : kRows) {
        add("/v1/", row, row.rule);
        add("/v1/admin/", row, Rule::Operator);
    }
}

}  // namespace asterias::app
