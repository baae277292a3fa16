// edge/http/api.h: the routes for data: /v1/command, /v1/transaction, /v1/kv, /v1/whoami and
// /v1/openapi.json. Threading: the shard of the door.
#pragma once

#include "edge/http/door.h"

namespace asterias::edge {
class Gateway;
}

namespace asterias::edge_http {

// A door with these routes, and with the users of the gateway, which outlives it.
std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, Options options);

}  // namespace asterias::edge_http
