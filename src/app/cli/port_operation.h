// app/cli/port_operation.h: operations of the command line that are commands of the Redis port, as
// data, and the check of their replies.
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
    const char* done = "";      // the sentence after a change; '#' is its count, '%' the name
    const char* not_done = "";  // the sentence if the count is 0 and has a special meaning
    const char* field = "";     // of the result in JSON
};

struct PortArgument {
    enum class Kind : uint8_t { Text, Texts, Body, Number, Time, Size, Switch };
    std::string_view commands;  // that take it, each between blanks
    const char* name;           // a positional one is required, unless it is a body
    Kind kind;
    std::string_view keyword;  // an option without one is not sent to the node
    const char* help;

    bool is_positional() const { return name[0] != '-'; }
    bool belongs_to(const PortOperation& operation) const {
        return commands.contains(" " + std::string(operation.command) + " ");
    }
};

struct PortOptions {
    const PortOperation* operation = nullptr;
    AccessOptions access;
    // By the name of the argument. Times are in milliseconds, and sizes in bytes.
    std::map<std::string, std::vector<std::string>> given;
    bool json = false;
};

// Adds the operation, with those of `arguments` that belong to it. Both outlive `parent`.
void add_port_operation(cli::Command& parent, const PortOperation& operation,
                        std::span<const PortArgument> arguments, int (*run)(const PortOptions&));

enum class Effect : uint8_t { Reads, Changes };
// An error is the exit code, and its reason is printed already.
using Replied = std::expected<resp::Value, int>;
Replied checked(Result<resp::Value> reply, Effect effect, const Caller& caller);

}  // namespace asterias::app
