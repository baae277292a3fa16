// edge/amqp/options.h: the settings of the AMQP port.
#pragma once

#include "edge/shared/door.h"

namespace asterias::edge_amqp {

// Each member is the setting of the same name, with the prefix amqp-.
struct Options : edge::DoorOptions {
    size_t message_bytes_max = 16 * 1024 * 1024;
    Duration consumer_timeout{};  // 0 for none
    Duration lease = seconds(6);
};

}  // namespace asterias::edge_amqp
