// asterias fault: injects faults into the cluster of `asterias dev`, through its dashboard.
#include <cstdio>
#include <string>

#include <fmt/format.h>

#include "client/console/version.h"
#include "client/http_exchange.h"
#include "client/operate.h"
#include "proto/cli/command.h"
#include "tool/dev/dev.h"
#include "wire/json/json.h"
#include "wire/text.h"

namespace asterias::app {
namespace {

struct FaultOptions {
    std::string nodes = "all", others, value;
    uint16_t dashboard_port = kDashboardPort;
    bool json = false;
};

struct FaultVerb {
    const char *name, *help, *example;
    bool is_for_links = false;
    const char *value = nullptr, *value_help = nullptr;
};
constexpr FaultVerb kFaultVerbs[] = {
    {"cut", "Drop all traffic between these nodes and the others", "1", true},
    {"delay", "Delay the traffic between these nodes and the others", "1 100ms --to 2", true,
     "time", "Time that is added to each round trip, such as 100ms"},
    {"throttle", "Limit the traffic between these nodes and the others", "1 1MiB", true, "rate",
     "Bytes that a link carries in a second, such as 1MiB"},
    {"freeze", "Halt nodes without closing their connections (SIGSTOP)", "2"},
    {"kill", "End nodes at once (SIGKILL)", "2,3"},
    {"clock", "Shift the wall clock of nodes", "1 -90s", false, "time",
     "Time by which the clock is ahead, such as 2h, or behind, such as -90s"},
    {"slow-disk", "Make the disk syncs of nodes slower", "1 200ms", false, "time",
     "Time that is added to each sync, such as 200ms"},
    {"fill-disk", "Make nodes find no free space on their disks", "all"},
    {"heal", "End faults, and start killed nodes again", "", true},
};

void print_faults(const json::Value& state) {
    if (state.array("faults").empty()) std::puts("No fault is in force.");
    for (const json::Value& fault : state.array("faults")) {
        std::string line = fmt::format("{:11}", fault.string("fault"));
        line += fault.has("other") ? "link " + fault.string("node") + "-" + fault.string("other")
                                   : "node " + fault.string("node");
        if (fault.has("value")) line += "  " + fault.string("value");
        std::puts(line.c_str());
    }
}

// An empty `op` lists the faults. The request has no login, because the dashboard needs none.
int run_fault(const FaultOptions& options, const std::string& op) {
    constexpr Duration kAnswerTime = seconds(60);
    const Caller caller{"fault", "--dashboard-port", options.json};
    const port::Address dashboard{"127.0.0.1", options.dashboard_port};
    std::string path = "/v1/dev";
    if (!op.empty()) path += "?checker=no&op=" + op + "&node=" + percent_encoded(options.nodes);
    if (!options.others.empty()) path += "&other=" + percent_encoded(options.others);
    if (!options.value.empty()) path += "&value=" + percent_encoded(options.value);
    const auto answer = http_exchange({.address = dashboard,
                                       .method = op.empty() ? "GET" : "POST",
                                       .path = path,
                                       .headers = {"Host: " + dashboard.describe()},
                                       .tls = nullptr,
                                       .timeout = kAnswerTime});
    const std::string way =
        "\nOnly a cluster of asterias dev has faults. Start one, or give the port of its dashboard "
        "with --dashboard-port.";
    if (!answer) return caller.fail(kUnreachable, answer.error().context + way);
    const json::Value state = json::parse_or_null(answer->body);
    if (answer->code == 400 || answer->code == 409 || answer->code >= 500)
        return failed(*answer, caller);
    if (!state.has("faults"))
        return caller.fail(kUnreachable,
                           dashboard.describe() + " is not the dashboard of asterias dev" + way);
    if (options.json)
        std::puts(std::string(wire::strip(answer->body, "\n")).c_str());
    else if (op.empty())
        print_faults(state);
    else
        std::puts((state.string("done") + ".").c_str());
    return kDone;
}

void add_shared_options(cli::Command& command, FaultOptions& options) {
    command.option("--dashboard-port", options.dashboard_port, "Dashboard port of asterias dev")
        .shows_default();
    command.json(options.json);
}

}  // namespace

void declare_fault(cli::Command& command) {
    auto& options = command.state<FaultOptions>();
    command.footer =
        "Each command returns when its fault is in force.\nExample: asterias fault cut 1";
    for (const FaultVerb& verb : kFaultVerbs) {
        const std::string name = verb.name;
        const std::string example = "Example: asterias fault " + name + " " + verb.example;
        cli::Command& each = command.add(name, verb.help, wire::strip(example));
        auto& nodes =
            each.option("nodes", options.nodes,
                        "Numbers of nodes or names of regions, separated by commas, or all");
        if (name == "heal")
            nodes.by_default("all");
        else
            nodes.required();
        if (verb.value) each.option(verb.value, options.value, verb.value_help).required();
        if (verb.is_for_links)
            each.option("--to", options.others, "Change only the links to these nodes or regions")
                .not_empty();
        add_shared_options(each, options);
        each.run = [&options, name] { return run_fault(options, name); };
    }
    cli::Command& list =
        command.add("list", "List the faults that are in force", "Example: asterias fault list");
    add_shared_options(list, options);
    list.run = [&options] { return run_fault(options, ""); };
}

}  // namespace asterias::app
