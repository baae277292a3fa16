// app/queue/operations.h: `asterias queue`, over the Redis port of any node.
#pragma once

#include "app/cli/port_operation.h"

namespace asterias::app {

// Returns kCheckFailed if no message arrived, or if the queue, exchange or lease does not exist.
int run_queue(const PortOptions& options);

}  // namespace asterias::app
