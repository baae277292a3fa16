// edge/web/server.h: the streaming HTTP server, as a door. It serves the S3 port, and its metrics
// and limits have that name.
#pragma once

#include "edge/web/exchange.h"
#include "edge/web/options.h"

namespace asterias::edge {
class Gateway;
}  // namespace asterias::edge

namespace asterias::edge_web {

// The gateway outlives the door.
std::unique_ptr<edge::Door> make_server(edge::Gateway& gateway, Options options,
                                        std::unique_ptr<Handler> handler);

}  // namespace asterias::edge_web
