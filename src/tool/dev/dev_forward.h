// tool/dev/dev_forward.h: `asterias dev` passes a request of its dashboard on to one of its nodes.
#pragma once

#include <vector>

#include "edge/http/route.h"
#include "port/net.h"
#include "port/shard.h"

namespace asterias::app {

struct Forwarded {
    std::string method, target;
    Bytes body;
    Duration timeout;
    std::string authorization{};  // the value of that header, or empty
};

// Asks the first of `nodes` that accepts a connection, for an answer in JSON. The request is sent
// once at most: 503 says that it was not, 504 that no answer came. `shard` outlives the task.
port::Task<edge_http::Response> forward_to(port::Shard& shard, std::vector<port::Address> nodes,
                                           Forwarded request);

}  // namespace asterias::app
