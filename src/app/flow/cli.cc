// The options of asterias flow.
#include "app/flow/commands.h"
#include "client/options.h"

namespace asterias::app {

void declare_flow(cli::Command& command) {
    auto& given = command.state<FlowOptions>();
    const auto add = [&](const std::string& name, const char* what, const char* example) {
        auto& op = command.add(name, what, "Example: asterias flow " + name + " " + example);
        if (name == "check" || name == "start" || name == "run")
            op.option("file", given.file, "TOML file, or - for standard input").required();
        if (name != "check") add_arguments(op, flow_command_of(name), given.values);
        op.json(given.json);
        if (name != "check") add_node_options(op, given.access);
        op.run = [&] {
            given.op = op.name;
            return run_flow(given);
        };
        return &op;
    };
    add("check", "Check the definition of a flow for errors", "order.toml");
    add("start", "Start a run, and print its ID", "order.toml --input @order.json");
    auto* run = add("run", "Start a run and wait; exit code 4 unless it completes", "order.toml");
    auto* wait = add("wait", "Wait for a run; exit code 4 unless it completes", "order 7");
    for (cli::Command* op : {run, wait})
        op->option("--timeout", given.timeout_s, "Seconds to wait; by default, there is no limit")
            .seconds(0.001, 1e8);
    add("show", "Show a run with its steps and its history", "order 7");
    auto* list = add("list", "List runs, the newest first", "--state stuck");
    list->option("--limit", given.limit, "Maximum number of runs to list")
        .shows_default()
        .range(1, 1'000'000);
    add("signal", "Send a signal to a run", "order 7 approved --data true");
    add("cancel", "Stop a run, and compensate its steps", "order 7");
    add("retry", "Try stuck compensations again", "order 7");
    add("skip", "Skip stuck compensations, and continue", "order 7");
    add("delete", "Delete a run that has ended", "order 7");
}

}  // namespace asterias::app
