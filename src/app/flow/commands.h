// app/flow/commands.h: asterias flow, over the Redis port of any node.
#pragma once

#include <optional>
#include <string>

#include "app/cli/port_operation.h"
#include "wire/json/json.h"

namespace asterias::app {

struct FlowOptions {
    // check | start | run | wait | show | list | signal | cancel | retry | skip | delete
    std::string op;
    AccessOptions access;
    std::string file;  // `-` is standard input
    PortValues values;
    std::string name, id;  // identify the workflow run; run_flow() sets them
    double timeout_s = 0;  // how long to wait for the run, or 0 for no limit
    uint64_t limit = 50;
    bool json = false;
};
// Returns kCheckFailed if the run does not exist, if its state does not allow the change, or if an
// awaited run ends up compensated (rolled back) or stuck.
int run_flow(const FlowOptions& options);

// Returns the server command that the operation sends. Requires: the operation is not `check`.
const grammar::Command& flow_command_of(const std::string& op);

// These format the documents that FLOW.SHOW and FLOW.LIST return.
std::string flow_run_text(const json::Value& run, bool with_history);
std::string flow_list_text(const std::vector<json::Value>& runs);

}  // namespace asterias::app
