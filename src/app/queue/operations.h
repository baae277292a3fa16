// app/queue/operations.h: the operations of `asterias queue` as data. command.cc makes a
// command of the Redis port from their arguments.
#pragma once

#include "app/cli/port_operation.h"

namespace asterias::app {

// The positional ones stand in the order of the command.
std::span<const PortArgument> queue_arguments();

// kCheckFailed: no message came, or the queue, the exchange or the lease does not exist.
int run_queue(const PortOptions& options);

}  // namespace asterias::app
