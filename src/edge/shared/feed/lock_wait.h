// edge/shared/feed/lock_wait.h: commands with WAIT on locks, elections and process groups. The
// queue is in the store, so the gateway only has to learn of the outcome. It looks once when its
// subscription opens, and whenever the bell of the command rings.
#pragma once

#include "edge/shared/client.h"

namespace asterias::edge {

// Starts the command, whether or not it has WAIT.
void wait_for_lock(Client& client, kv::Command command);

}  // namespace asterias::edge
