// app/mqtt/bridge.h: the operations of `asterias mqtt bridge`.
#pragma once

#include "app/admin/command.h"

namespace asterias::app {

std::vector<Operation> mqtt_bridge_operations();

}  // namespace asterias::app
