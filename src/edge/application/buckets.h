// edge/application/buckets.h: what the buckets have that hinders the deletion or the creation of an
// application. Errors: those of Errands. Threading: one shard. `errands` outlives each task.
#pragma once

#include "edge/application/errands.h"

namespace asterias::edge_application {

// Returns a sentence for each of the first versions that a legal hold or a retention keeps.
port::Task<Result<Words>> locked_files(Errands& errands, std::string bucket, WallTime now);

struct OtherBuckets {
    uint64_t count = 0;
    // The policies and ACLs that admit the application's user, and the rules that send events to
    // its queues and topics.
    Words grants{};
};
port::Task<Result<OtherBuckets>> other_buckets(Errands& errands, std::string application);

}  // namespace asterias::edge_application
