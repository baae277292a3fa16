// edge/http/login.h: the routes /v1/login and /v1/login/oidc, which begin a session of the console.
// Threading: one shard.
#pragma once

#include "edge/http/door.h"

namespace asterias::edge_http {

// Requires: the guard has passes, and outlives the door.
void add_login_routes(Door& door, edge::Guard& guard);

}  // namespace asterias::edge_http
