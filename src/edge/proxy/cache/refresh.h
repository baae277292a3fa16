// edge/proxy/cache/refresh.h: validates a cached response while clients still receive it
// (stale-while-revalidate, RFC 5861). Threading: one shard.
#pragma once

#include "edge/proxy/cache/reuse.h"
#include "edge/proxy/exchange.h"

namespace asterias::edge_proxy {

// `reuse` is from Reuse::hand_over(), and `plan` is that of the client's request. The work outlives
// that request. If too many are running, a later request starts it again.
void start_refresh(ProxyParts& parts, std::unique_ptr<Reuse> reuse, Exchange::Plan plan);

}  // namespace asterias::edge_proxy
