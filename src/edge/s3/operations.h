// edge/s3/operations.h: a coroutine for each s3::Operation. It responds, or returns the fault that
// the door then sends. The call outlives the task.
#pragma once

#include "edge/s3/call.h"

namespace asterias::edge_s3 {

// buckets.cc
Served list_buckets(Call& call);
Served create_bucket(Call& call);
Served delete_bucket(Call& call);
Served describe_bucket(Call& call, s3::Operation operation);
Served list_objects(Call& call);
Served list_uploads(Call& call);

// objects.cc
Served put_object(Call& call);
Served copy_object(Call& call);
Served get_object(Call& call);
Served get_object_tagging(Call& call);
Served delete_object(Call& call);
Served delete_objects(Call& call);

// multipart.cc
Served create_upload(Call& call);
Served upload_part(Call& call);
Served upload_part_copy(Call& call);
Served complete_upload(Call& call);
Served abort_upload(Call& call);
Served list_parts(Call& call);

}  // namespace asterias::edge_s3
