// core/recovery/realign.h: makes the catalogue and the boundaries of the groups agree again.
// Each lost group goes back to its own survivor, which may have missed the creation or the drop of
// a keyspace. So such a keyspace returns to the state whose steps are missing, and the leader of
// `system` repeats them (docs/internals/adr/0017-keyspaces-made-while-running.md).
// Threading: a pure function.
#pragma once

#include <map>

#include "core/catalogue/boundary.h"
#include "core/catalogue/catalogue.h"

namespace asterias::recovery {

// The groups as they will be after the recovery.
struct Aftermath {
    std::map<GroupId, catalogue::Boundary> boundaries{};  // of the groups for which it is known
    bool default_went_back = false;
    GroupId last_founding{};   // the groups up to this one began with the cluster, without a fence
    catalogue::Birth spare{};  // a survivor
};

void realign(const Aftermath& groups, catalogue::Catalogue& next);

}  // namespace asterias::recovery
