// app/cli/queue_operations.h: the operations of `asterias queue` as data. The parser declares them
// from this table, and queue_command.cc makes a command of the Redis port from their arguments.
#pragma once

#include <map>
#include <span>
#include <string>
#include <vector>

#include "client/access.h"

namespace asterias::app {

struct QueueOperation {
    const char* command;  // "exchange.bind" is `asterias queue exchange bind`
    const char* help;
    const char* footer;
    const char* done = "";      // the sentence after a change; '#' is its count, '%' the name
    const char* not_done = "";  // the sentence if the count is 0 and has a special meaning
    const char* field = "";     // of the result in JSON
};

struct QueueArgument {
    enum class Kind : uint8_t { Text, Texts, Body, Number, Time, Size, Switch };
    std::string_view commands;  // that take it, each between blanks
    const char* name;           // a positional one is required, unless it is a body
    Kind kind;
    std::string_view keyword;  // an option without one is not sent to the node
    const char* help;

    bool is_positional() const { return name[0] != '-'; }
    bool belongs_to(const QueueOperation& operation) const {
        return commands.contains(" " + std::string(operation.command) + " ");
    }
};

std::span<const QueueOperation> queue_operations();
// The positional ones stand in the order of the command.
std::span<const QueueArgument> queue_arguments();

struct QueueOptions {
    const QueueOperation* operation = nullptr;
    AccessOptions access;
    // By the name of the argument. Times are in milliseconds, and sizes in bytes.
    std::map<std::string, std::vector<std::string>> given;
    bool json = false;
};
// kCheckFailed: no message came, or the queue, the exchange or the lease does not exist.
int run_queue(const QueueOptions& options);

}  // namespace asterias::app
