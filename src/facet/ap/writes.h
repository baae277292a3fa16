// facet/ap/writes.h: the writes of clients, at the copy that takes them first.
#pragma once

#include "facet/ap/key.h"

namespace asterias::ap {

// Runs the commands of the order, which are decoded, have one key, and are not refused by rules.h.
// A command with an error changes nothing. Only one that empties a large key may be half done.
Report write(Copy& copy, const Order& order, const std::vector<kv::Command>& commands);

}  // namespace asterias::ap
