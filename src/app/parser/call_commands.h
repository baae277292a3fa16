// app/parser/call_commands.h: the command line of asterias route, call and flow, and of the
// operations of asterias service that belong to calls.
#pragma once

#include <functional>
#include <optional>

#include "app/cli/calls/commands.h"
#include "app/cli/flow/commands.h"

namespace CLI {
class App;
}

namespace asterias::app {

class CallCommands {
public:
    // `app` keeps pointers into this. Requires: it has the command `service`.
    void declare(CLI::App& app);
    // Once parsed: the exit code, if it was one of these.
    std::optional<int> run() const { return chosen_ ? std::optional(chosen_()) : std::nullopt; }

private:
    CLI::App& add_rule_operation(CLI::App& parent, const std::string& name, const char* what,
                                 const char* footer, const char* kind = nullptr);
    void declare_routes(CLI::App& app);
    void declare_policies(CLI::App& service);
    void declare_deliveries(CLI::App& service);
    void declare_run(CLI::App& service);
    void declare_call(CLI::App& app);
    void declare_flows(CLI::App& app);

    std::function<int()> chosen_;
    RuleOptions rule_;
    CallOptions call_;
    FlowOptions flow_;
    ServiceRunOptions run_;
};

}  // namespace asterias::app
