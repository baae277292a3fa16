// edge/s3/operations.h: a coroutine for each s3::Operation. It responds, or returns the fault that
// the door then sends. The call outlives the task.
#pragma once

#include "edge/s3/call.h"

namespace asterias::edge_s3 {

#define OPERATION(id, handler, ...) Served handler(S3Call& call);
#include "proto/s3/operations.def"

}  // namespace asterias::edge_s3
