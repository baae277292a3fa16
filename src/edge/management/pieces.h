// edge/management/pieces.h: translates the definitions in the body of a request. A large file is
// cut into small files of the same form, so that the event loop can serve others between them.
// Threading: one shard.
#pragma once

#include "edge/management/visit.h"
#include "facet/definitions/definitions.h"

namespace asterias::edge_management {

// The entries are in an order in which each follows those that it depends on.
Job<std::vector<definitions::Entry>> read_definitions(Visit& visit);

}  // namespace asterias::edge_management
