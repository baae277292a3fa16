// app/server/layout.h: the nodes, and the slots of `default` with their leaders.
#pragma once

#include "edge/shared/cluster/layout.h"
#include "service/node/shard/node_shard.h"

namespace asterias::app {

// On the shard of `member`.
edge::Layout layout_of(node::NodeShard& member);

}  // namespace asterias::app
