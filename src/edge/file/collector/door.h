// edge/collector/door.h: the door that deletes the chunks of garbage, and puts arrivals of files
// into their queues. It has no port, and works on the first shard of the node that leads @files.
// Two nodes that both believe they lead do no harm. Threading: one shard.
#pragma once

#include "edge/shared/door.h"

namespace asterias::edge {
class Gateway;
}  // namespace asterias::edge

namespace asterias::edge_collector {

// The gateway outlives the door.
std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, edge::DoorOptions options);

}  // namespace asterias::edge_collector
