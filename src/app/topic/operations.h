// app/topic/operations.h: `asterias topic`, over the Redis port of any node.
#pragma once

#include "app/cli/port_operation.h"

namespace asterias::app {

// Returns kCheckFailed if the topic, the partition or the records do not exist.
int run_topic(const PortOptions& options);

}  // namespace asterias::app
