// edge/proxy/door.h: the proxy of one shard. Without a port it still makes the calls of the other
// doors. Threading: one shard.
#pragma once

#include "edge/proxy/options.h"

namespace asterias::edge {
class Gateway;
}

namespace asterias::edge_proxy {

// The gateway outlives the door.
std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, Options options);

}  // namespace asterias::edge_proxy
