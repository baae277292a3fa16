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
    std::string name, id;  // of the run; run_flow() sets them
    double timeout_s = 0;  // of a wait, or 0 for none
    uint64_t limit = 50;
    bool json = false;
};
// kCheckFailed: there is no such run, its state does not allow the change, or a run that was waited
// for is compensated or stuck.
int run_flow(const FlowOptions& options);

// The command that an operation sends. Requires: the operation is not `check`.
const grammar::Command& flow_command_of(const std::string& op);

// These format the documents that FLOW.SHOW and FLOW.LIST return.
std::string flow_run_text(const json::Value& run, bool with_history);
std::string flow_list_text(const std::vector<json::Value>& runs);

}  // namespace asterias::app
