// edge/amqp/door.h: the door for AMQP 0-9-1.
#pragma once

#include "edge/amqp/options.h"

namespace asterias::edge {
class Gateway;
}  // namespace asterias::edge

namespace asterias::edge_amqp {

// The gateway outlives the door.
std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, Options options);

}  // namespace asterias::edge_amqp
