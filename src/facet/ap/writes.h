// facet/ap/writes.h: the writes of clients, at the copy that takes them first.
#pragma once

#include "facet/ap/key.h"

namespace asterias::ap {

// Runs the commands of the order, which are decoded, have one key, and are not refused by rules.h.
// A command with an error changes no value. Only one that empties a large key may be half done.
//
// A copy may have only a part of a key. So it stops with Stop::Unread before a command that depends
// on the key being expired, empty or of another type, or that keeps its deadline.
Report write(Copy& copy, const Order& order, const std::vector<kv::Command>& commands);

}  // namespace asterias::ap
