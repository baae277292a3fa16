// edge/queue/groups/script_placer.h: finds the groups of the queues that a script calls. The calls
// are placed like the commands of a transaction (placed.h).
#pragma once

#include "edge/shared/gateway.h"

namespace asterias::edge_queue {

std::unique_ptr<execute::Placer> make_script_placer(edge::Gateway& gateway);

}  // namespace asterias::edge_queue
