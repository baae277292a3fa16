// asterias service stats: PROXY.STATS of every node.
#include <cstdio>
#include <future>
#include <map>

#include "app/names/commands.h"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "wire/admin/status.h"
#include "wire/json/document.h"

namespace asterias::app {
namespace {

constexpr Duration kStatsTime = seconds(3);

Result<json::Value> stats_at(const port::Address& address, const Access& access,
                             const std::string& name) {
    RespClient client = TRY(RespClient::connect(address, kStatsTime, access));
    const resp::Value answer =
        TRY(client.call(name.empty() ? RespClient::Command{"PROXY.STATS"}
                                     : RespClient::Command{"PROXY.STATS", name}));
    if (answer.is_error())
        return fail(exit_code_of(answer) == kRefused ? Errc::Conflict : Errc::Unavailable,
                    answer.text.str());
    return json::parse(answer.text);
}

// Returns the Redis address of each node. `entered` is an address known to be reachable.
std::map<uint64_t, port::Address> redis_ports_around(const port::Address& entered,
                                                     const Caller& caller) {
    const auto http = http_port_at(entered);
    const auto text = http ? http_get(*http, "/status", kStatsTime) : std::unexpected(http.error());
    if (!text) {
        caller.tell("only one node is asked, because the others are not known: " +
                    text.error().context);
        return {{0, entered}};
    }
    const auto status = admin::from_text<admin::NodeStatus>(*text);
    std::map<uint64_t, port::Address> ports;
    for (const auto& member : status.members)
        if (const auto address = port::Address::parse(member.door)) ports[member.node] = *address;
    ports[status.node] = entered;
    return ports;
}

std::vector<std::string> stats_row(uint64_t node, const json::Value& one) {
    const auto fixed = [](double number, const char* unit) {
        char text[64];
        std::snprintf(text, sizeof text, "%.1f%s", number, unit);
        return std::string(text);
    };
    std::string ejected;
    for (const json::Value& id : one.array("ejected"))
        ejected += (ejected.empty() ? "" : ", ") + id.text.str();
    return {one.string("name"),
            node ? std::to_string(node) : "?",
            one.string("breaker") + (one.boolean("by_hand") ? " by hand" : ""),
            one.string("active"),
            one.string("calls"),
            one.string("failures"),
            one.string("retries"),
            one.string("refused"),
            fixed(one.decimal("rate"), "/s"),
            fixed(one.decimal("p50_ms"), " ms"),
            fixed(one.decimal("p99_ms"), " ms"),
            ejected};
}

}  // namespace

int run_service_stats(const RuleOptions& options) {
    const Caller caller{"service stats", "--node", options.json};
    auto doors = RedisDoors::make(options.access, caller);
    if (!doors) return doors.error();
    if (const auto client = doors->enter(); !client) return client.error();
    std::map<uint64_t, std::future<Result<json::Value>>> asked;
    for (const auto& [node, address] : redis_ports_around(doors->present(), caller))
        asked[node] =
            std::async(std::launch::async, stats_at, address, doors->access(), options.name);
    json::Array nodes;
    std::map<std::pair<std::string, uint64_t>, std::vector<std::string>> by_service;
    int code = kDone;
    for (auto& [node, future] : asked) {
        const auto stats = future.get();
        if (!stats && stats.error().code == Errc::Conflict)
            return caller.fail(kRefused, stats.error().context);
        if (!stats) {
            code = kCheckFailed;
            caller.tell("node " + std::to_string(node) +
                        " does not answer: " + stats.error().context);
            nodes.add(json::Object().add("node", node).add("error", stats.error().context));
            continue;
        }
        nodes.add(json::Object()
                      .add("node", node)
                      .add("services", json::Raw{json::document_of((*stats)["services"])}));
        for (const json::Value& one : stats->array("services"))
            by_service[{one.string("name"), node}] = stats_row(node, one);
    }
    std::vector<std::vector<std::string>> rows{{"service", "node", "breaker", "active", "calls",
                                                "failures", "retries", "refused", "rate", "p50",
                                                "p99", "ejected"}};
    for (auto& [key, row] : by_service)
        rows.push_back(std::move(row));
    if (options.json)
        print_json(code == kDone ? json::Object().add("nodes", nodes)
                                 : json::Object().add("nodes", nodes).add("exit_code", code));
    else
        std::fputs(
            rows.size() > 1 ? table_text(rows).c_str() : "No call has passed through a node yet.\n",
            stdout);
    return code;
}

}  // namespace asterias::app
