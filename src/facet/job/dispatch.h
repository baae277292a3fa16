// facet/job/dispatch.h: how the store handles the exchanges with nodes that requests.h defines.
#pragma once

#include "facet/job/limits.def"
#include "facet/job/store.h"

namespace asterias::job {

// Handles a node's report, and returns the job copies that the node should run. Returns nullopt if
// a later report of the same session has already arrived.
std::optional<JobAssignments> exchange_work(Store& store, const Exchange& exchange);
// Ends the session whose lease has expired.
void end_session(Store& store, std::string_view lease);

}  // namespace asterias::job
