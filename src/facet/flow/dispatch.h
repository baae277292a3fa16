// facet/flow/dispatch.h: the side of the store that workers and the leader's timer call (work.h).
#pragma once

#include "facet/flow/store.h"

namespace asterias::flow {

Tasks exchange_work(Store& store, Exchange exchange);
// Returns false if one of the claims has ended. The command must then have no effect.
bool commit_work(Store& store, const Commit& commit);
// Does what at most so many timers are due for.
void run_timers(Store& store, size_t most);

}  // namespace asterias::flow
