// service/cluster/keyspaces/locks.h: what operators see of the locks and do to them. None of these
// creates the keyspace of locks. Threading: shard 0; `access` outlives each task.
#pragma once

#include "service/cluster/access.h"
#include "wire/admin/findings.h"
#include "wire/admin/locks.h"

namespace asterias::node {

// Errors of all: InvalidArgument, Unavailable, Closed.
port::Task<Result<admin::LockList>> list_locks(ClusterAccess& access, std::string prefix,
                                               std::string after);
// Errors: also NotFound.
port::Task<Result<admin::Lock>> describe_lock(ClusterAccess& access, std::string name);
// Ends the leases of its holders, and returns their number. Errors: also Timeout.
port::Task<Result<uint64_t>> revoke_holders(ClusterAccess& access, std::string name);
// Ends all leases and tokens, and returns the new era. Errors: also Conflict.
port::Task<Result<uint64_t>> begin_era(ClusterAccess& access);
// The same for a restore. The backup may be of another cluster, so the new era is also later than
// `saved_era` and than every era that a cluster has begun by this time. The revisions
// that clients see of `keyspace`, or of all if it is empty, jump ahead with the era.
port::Task<Result<uint64_t>> begin_restored_era(ClusterAccess& access, uint64_t saved_era,
                                                std::string keyspace);
// Locks that one holder keeps from others for long, among the first that are listed.
port::Task<std::vector<admin::Finding>> find_stuck_locks(ClusterAccess& access);

}  // namespace asterias::node
