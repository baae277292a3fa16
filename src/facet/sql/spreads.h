// facet/sql/spreads.h: which nodes have the data of the PostgreSQL servers now. Threading: pure.
#pragma once

#include "core/survival/spread.h"
#include "facet/sql/servers.h"

namespace asterias::catalogue {
struct Catalogue;
}

namespace asterias::sql {

// The primary and the standbys within the bound of lag count. `up_ms` says for how long each node
// that answers has run. The result names no server, because every user may see it.
survival::Spreads spreads_of(const Servers& servers, const catalogue::Catalogue& known,
                             const std::map<NodeId, uint64_t>& up_ms, int64_t now_ms);

}  // namespace asterias::sql
