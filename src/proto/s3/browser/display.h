// proto/s3/browser/display.h: the headers that decide how a browser shows a stored object.
// Threading: pure functions.
#pragma once

#include "proto/s3/request.h"

namespace asterias::s3 {

// Checks the parameters of a read that override headers, such as response-content-type. As in S3,
// a request that acts as no user may not have them.
Checked<> check_overrides(const Request& request, bool has_user);

// Returns false for the types that can hold no page, and that a browser may not show in a sandbox.
bool needs_sandbox(std::string_view content_type);

}  // namespace asterias::s3
