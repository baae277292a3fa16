// app/queue/operations.h: `asterias queue`, over the Redis port of any node.
#pragma once

#include "app/cli/port_operation.h"

namespace asterias::app {

// kCheckFailed: no message came, or the queue, the exchange or the lease does not exist.
int run_queue(const PortOptions& options);

}  // namespace asterias::app
