// facet/job/room.h: which node has room for a copy, and why none has.
#pragma once

#include "facet/job/store.h"

namespace asterias::job {

// At first, programs with several copies wait so long for the nodes to make their offers.
inline constexpr int64_t kGatherMs = 5000;

bool has_heard_all_nodes(Store& store);
// The host would take a copy now, if it had room.
bool is_open_to(const Host& host, const Demand& demand);
bool has_room(const Host& host, uint64_t memory_bytes);
// The host for a copy that waits or moves, or null. A copy stays on its node if it can. Else it
// goes where the program has the fewest copies, and then where most memory is free.
Host* choose_host(Store& store, const Program& program, const Copy& copy);

// Why no node of the cluster could run such a program, even if all were up and empty. It is empty
// if one could, and while a node has not been heard.
std::string why_never(Store& store, const Demand& demand);
// Requires: choose_host() finds none.
std::string why_waiting(Store& store, const Demand& demand);

}  // namespace asterias::job
