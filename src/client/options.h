// client/options.h: the options with which a command finds a node and logs in.
// Threading: one thread.
#pragma once

#include <string>
#include <string_view>

#include "client/access.h"
#include "proto/cli/command.h"

namespace asterias::app {

inline constexpr std::string_view kConnectionGroup = "Connection";

// Adds --profile, --user, --password-file and the TLS options.
void add_login_options(cli::Command& command, AccessOptions& access);
// Adds --node and the login options, for a command that uses a Redis port.
void add_node_options(cli::Command& command, AccessOptions& access);
// Adds --node, for a command that uses an HTTP port.
void add_http_node_option(cli::Command& command, std::string& address,
                          std::string_view names = "--node,--node-address");
cli::Option& add_profile_option(cli::Command& command, AccessOptions& access);

// Adds --json and the options of the node to a command whose function serves several operations.
// The function finds the name of the operation in `options.op`.
template <typename Options>
cli::Command& as_operation(cli::Command& command, Options& options, int (*run)(const Options&),
                           std::string_view op = "") {
    command.json(options.json);
    add_node_options(command, options.access);
    command.run = [&options, run, name = op.empty() ? command.name : std::string(op)] {
        options.op = name;
        return run(options);
    };
    return command;
}

}  // namespace asterias::app
