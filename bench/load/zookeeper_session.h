// A session of the load generator for ZooKeeper's protocol.
#pragma once

#include "tool/load/session.h"

namespace asterias::load {

// Each key is a znode below the root. A write creates it, or else sets its data.
std::unique_ptr<Session> make_zookeeper_session(bool creates);

}  // namespace asterias::load
