// edge/application/buckets.h: what the buckets have that hinders the deletion or the creation of an
// application. Errors: those of AdminRunner. Threading: one shard. `admin_runner` outlives each
// task.
#pragma once

#include "edge/application/errands.h"

namespace asterias::edge_application {

// Returns a sentence for each of the first versions that a legal hold or a retention keeps.
port::Task<Result<Words>> locked_files(AdminRunner& admin_runner, std::string bucket, WallTime now);

struct OtherBuckets {
    uint64_t count = 0;
    // The policies and ACLs that admit the application's user, and the rules that send events to
    // its queues and topics.
    Words grants{};
};
port::Task<Result<OtherBuckets>> other_buckets(AdminRunner& admin_runner, std::string application);

}  // namespace asterias::edge_application
