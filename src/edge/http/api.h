// edge/http/api.h: the routes for data: /v1/command, /v1/transaction, /v1/kv, /v1/whoami and
// /v1/openapi.json. Threading: the shard of the door.
#pragma once

#include "edge/http/door.h"
#include "edge/shared/call.h"

namespace asterias::edge_http {

struct Store {
    edge::RunCall run;
    std::string cluster;  // a part of each ETag, because another cluster counts the same versions
    std::string version;  // of the program
    std::map<std::string, std::string> openapi_paths{};  // of other routes, see openapi.h
};

void add_api(Door& door, Store store, const Log& log);

}  // namespace asterias::edge_http
