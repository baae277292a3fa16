// app/cli/port_operation.h: describes the CLI operations that send a command to the Redis port, and
// checks their replies.
#pragma once

#include <map>
#include <span>
#include <string>
#include <vector>

#include "client/access.h"
#include "client/console/version.h"
#include "proto/cli/command.h"

namespace asterias::app {

struct PortOperation {
    const char* command;  // "exchange.bind" is `asterias queue exchange bind`
    const char* help;
    const char* footer;
    const char* done = "";      // printed after a change; '#' is the count, '%' the name
    const char* not_done = "";  // printed instead if a count of 0 has a special meaning
    const char* field = "";     // the name of the result in JSON output
};

struct PortArgument {
    enum class Kind : uint8_t { Text, Texts, Body, Number, Time, Size, Switch };
    std::string_view commands;  // the commands that take the argument, each between blanks
    const char* name;           // a positional argument is required, unless it is a Body
    Kind kind;
    std::string_view keyword;  // an option without a keyword is not sent to the node
    const char* help;

    bool is_positional() const { return name[0] != '-'; }
    bool belongs_to(const PortOperation& operation) const {
        return commands.contains(" " + std::string(operation.command) + " ");
    }
};

struct PortOptions {
    const PortOperation* operation = nullptr;
    AccessOptions access;
    // The values by argument name. Times are in milliseconds, and sizes in bytes.
    std::map<std::string, std::vector<std::string>> given;
    bool json = false;
};

// Adds the operation and its arguments. `operation` and `arguments` must outlive `parent`.
void add_port_operation(cli::Command& parent, const PortOperation& operation,
                        std::span<const PortArgument> arguments, int (*run)(const PortOptions&));

enum class Effect : uint8_t { Reads, Changes };
// The error is an exit code, whose reason has already been printed.
using Replied = std::expected<resp::Value, int>;
Replied checked(Result<resp::Value> reply, Effect effect, const Caller& caller);

}  // namespace asterias::app
