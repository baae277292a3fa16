// facet/job/dispatch.h: the store's side of work.h.
#pragma once

#include "facet/job/limits.def"
#include "facet/job/store.h"

namespace asterias::job {

// Nothing if a later exchange of the session has come first.
std::optional<Orders> exchange_work(Store& store, const Exchange& exchange);
// The time of this lease is up.
void end_session(Store& store, std::string_view lease);

}  // namespace asterias::job
