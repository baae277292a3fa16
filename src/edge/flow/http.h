// edge/flow/http.h: /v1/flows, whose responses differ from those of other command tables.
// Threading: the shard of the door.
#pragma once

#include "edge/http/route.h"

namespace asterias::edge_flow {

// Returns a 202 response that points to the workflow run under /v1/flows/PAGE.
edge_http::Response accepted_run(std::string_view page, std::string_view name, std::string_view id);

}  // namespace asterias::edge_flow
