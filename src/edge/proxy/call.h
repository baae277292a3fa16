// edge/proxy/call.h: SERVICE.CALL and PROXY.STATS, for the clients of all doors.
// Threading: one shard.
#pragma once

#include "edge/proxy/parts.h"

namespace asterias::edge_proxy {

// The door registers this function with edge::set_proxy().
void start_command(ProxyParts& parts, edge::Client& client, kv::Command command, edge::Show show);

}  // namespace asterias::edge_proxy
