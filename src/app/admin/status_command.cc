// asterias status: nodes and groups as one node sees them, on one screen. Also GET /v1/nodes.
#include <cstdio>

#include "app/admin/command.h"
#include "service/cluster/health/status.h"

namespace asterias::app {
namespace {

constexpr size_t kGroupsShown = 12;

AdminReply answer_status(const AdminTarget& target, const Arguments&) {
    co_return to_json(co_await node::node_status(target.access));
}

AdminReply answer_nodes(const AdminTarget& target, const Arguments&) {
    co_return to_json(co_await node::http_endpoints(target.access));
}

void print_members(const admin::NodeStatus& status) {
    std::printf("nodes:");
    for (const auto& m : status.members)
        std::printf(" %s%s", std::to_string(m.node).c_str(), m.away() ? " (away)" : "");
    std::printf("\n");
    for (const auto& m : status.members)
        if (m.away())
            std::printf("node %s at %s is not connected (%s); see asterias why\n",
                        std::to_string(m.node).c_str(), m.peer.c_str(),
                        m.since.value_or("").c_str());
}

void print_group(const admin::NodeStatus::Group& g) {
    const auto number = [](uint64_t n) { return std::to_string(n); };
    std::printf("%-6s %-14s %-12s %6s %6s %10s %10s %9s\n", number(g.group).c_str(),
                g.keyspace.c_str(), g.role.c_str(), g.leader_text().c_str(), number(g.term).c_str(),
                number(g.commit).c_str(), number(g.applied).c_str(), g.up().c_str());
    if (g.below) std::printf("       %s\n", g.below->c_str());
    if (g.unsynced_writes > 0u)
        std::printf("       acknowledged writes that other replicas lack: %s\n",
                    number(g.unsynced_writes.value_or(0)).c_str());
    if (g.why)
        std::printf("       stopped: %s\n", g.why->c_str());
    else if (g.damage)
        std::printf("       damaged: %s\n", g.damage->c_str());
}

void print_status(const json::Value& reply, const Arguments& arguments) {
    const auto status = admin::from_json<admin::NodeStatus>(reply);
    std::printf("cluster %s, seen from node %s (start %s)\n", status.cluster.c_str(),
                std::to_string(status.node).c_str(), std::to_string(status.incarnation).c_str());
    print_members(status);
    std::printf("%-6s %-14s %-12s %6s %6s %10s %10s %9s\n", "group", "keyspace", "role here",
                "leader", "term", "commit", "applied", "copies up");
    // Prints the unhealthy groups first, and limits the healthy ones to fit the screen.
    const bool all = arguments.flag("all");
    size_t shown = 0;
    for (const bool well : {false, true})
        for (const auto& group : status.groups) {
            if (group.well() != well || (well && !all && shown >= kGroupsShown)) continue;
            print_group(group);
            ++shown;
        }
    if (shown < status.groups.size())
        std::printf("and %zu more without problems; --all lists them\n",
                    status.groups.size() - shown);
}

}  // namespace

AdminCommand status_command() {
    return {
        .name = "status",
        .help = "Show nodes and groups, as one node sees them",
        .footer = "Example: asterias status --node 127.0.0.1:8081 --json",
        .rights = Rights::HttpOpen,
        .page = "/status",
        .patience = seconds(5),
        .parameters = {{.name = "all",
                        .type = Parameter::Type::Flag,
                        .help =
                            "List all groups; by default, healthy ones are left out after 12 lines",
                        .local = true}},
        .operations = {{.handler = answer_status, .print = print_status}}};
}

// Clients use the list of nodes to fail over when their current node is down.
AdminCommand nodes_command() {
    return {.name = "nodes",
            .help = "List the HTTP ports of this node, and of the nodes that are connected to it",
            .rights = Rights::HttpOpen,
            .http_only = true,
            .operations = {{.handler = answer_nodes}}};
}

}  // namespace asterias::app
