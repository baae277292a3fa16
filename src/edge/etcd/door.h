// edge/etcd/door.h: the etcd port of one shard. It serves gRPC and the JSON routes.
// Threading: one shard.
#pragma once

#include "edge/etcd/options.h"

namespace asterias::edge {
class Gateway;
}  // namespace asterias::edge

namespace asterias::edge_etcd {

std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, Options options);

}  // namespace asterias::edge_etcd
