// edge/mqtt/door.h: the MQTT server of one shard. The gateway must outlive the server.
#pragma once

#include "edge/mqtt/options.h"

namespace asterias::edge {
class Gateway;
}  // namespace asterias::edge

namespace asterias::edge_mqtt {

std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, Options options);

}  // namespace asterias::edge_mqtt
