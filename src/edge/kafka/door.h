// edge/kafka/door.h: the door for Kafka's protocol.
#pragma once

#include "edge/kafka/options.h"

namespace asterias::edge {
class Gateway;
}  // namespace asterias::edge

namespace asterias::edge_kafka {

// The gateway outlives the door.
std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, Options options);

}  // namespace asterias::edge_kafka
