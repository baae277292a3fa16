// A session of the load generator for the locks of the Redis port.
#pragma once

#include "tool/load/session.h"

namespace asterias::load {

// An operation waits for the lock that is named like the key, and releases it once it has it.
// Requires: one operation at a time.
std::unique_ptr<Session> make_lock_session();

}  // namespace asterias::load
