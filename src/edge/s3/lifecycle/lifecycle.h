// edge/s3/lifecycle/lifecycle.h: the headers that say when a lifecycle rule will delete the
// request's object or upload. The store applies the rules (facet/file/lifecycle).
// Threading: one shard.
#pragma once

#include "edge/s3/call.h"

namespace asterias::edge_s3 {

// Adds x-amz-expiration to the response if a rule applies. Requires: the object is current.
void announce_expiration(S3Call& call, const file::Entry& entry, const file::Tags& tags);
// The same for a new object whose tags the request does not have. The references must outlive the
// task, which does not fail.
Served announce_stored_expiration(S3Call& call, const file::Written& written);
// Adds x-amz-abort-date and x-amz-abort-rule-id to the response if a rule applies.
void announce_abort(S3Call& call, int64_t began_ms);

}  // namespace asterias::edge_s3
