// edge/names/feature.h: the commands on services at the gateway. Changes go to the leader. The
// node answers searches and watches from its own copy of the names. That copy first catches up with
// the leader, unless the command has STALE or continues a watch.
// Threading: one shard.
#pragma once

#include "edge/shared/context.h"

namespace asterias::edge {

// Hooks in the shard's proxy for SERVICE.CALL and PROXY.STATS. Without one, both are refused.
using StartOnProxy = std::function<void(Client&, kv::Command, Show)>;
void set_proxy(Gateway& gateway, StartOnProxy start);

}  // namespace asterias::edge
