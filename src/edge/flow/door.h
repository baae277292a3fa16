// edge/flow/door.h: the worker of a node, as a door without a port. Threading: one shard.
#pragma once

#include "edge/shared/door.h"

namespace asterias::edge {
class Gateway;
}  // namespace asterias::edge

namespace asterias::edge_flow {

// Only that of shard 0 works. The gateway outlives the door.
std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, edge::DoorOptions options);

}  // namespace asterias::edge_flow
