// facet/mqtt/bridges.h: the stored settings and states of bridges (ADR 0076).
// 1. A bridge has its session from the commit that adds it, so no later message misses it.
// 2. Only a worker that has the present settings may connect to that session. So a node that is
//    behind can neither take messages nor bring a removed session back.
#pragma once

#include "facet/mqtt/bridge_calls.h"
#include "facet/mqtt/store.h"

namespace asterias::mqtt {

kv::Reply change_bridge(Store& store, const BridgeChange& change);
kv::Reply load_bridge(Store& store, const BridgeName& asked);
kv::Reply list_bridges(Store& store);
// Whether this Connect step breaks rule 2.
bool intrudes_on_bridge(Store& store, const Step& step);

}  // namespace asterias::mqtt
