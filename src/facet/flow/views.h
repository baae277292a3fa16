// facet/flow/views.h: the replies of the commands that read runs (docs/guide/flows.md).
#pragma once

#include "facet/flow/saga.h"

namespace asterias::flow {

// JSON: the run with its input, its steps and its history.
std::string describe(Store& store, const Saga& saga);
// JSON: a page of runs. A page that a filter leaves short may still name a next one.
std::string list_runs(Store& store, const Request& request);
// As the reply of SERVICE.CALL, or nil while the queued call has not ended.
kv::Reply result_of(Store& store, const Run& run);

}  // namespace asterias::flow
