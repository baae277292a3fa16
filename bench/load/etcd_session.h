// Sessions of the load generator for etcd's gRPC. `authority` is the endpoint.
#pragma once

#include "tool/load/session.h"

namespace asterias::load {

// An operation is a Put, or a linearizable Range of one key.
std::unique_ptr<Session> make_etcd_session(std::string authority);
// An operation lasts from a Put until the event of its watch. Requires: one connection with one
// operation at a time, and one key.
std::unique_ptr<Session> make_etcd_watch_session(std::string authority);
// An operation takes the lock of the service v3lock that is named like the key, and releases it.
// Requires: one operation at a time, and a `lease` that no other session has.
std::unique_ptr<Session> make_etcd_lock_session(std::string authority, uint64_t lease);

}  // namespace asterias::load
