// service/lock/operations.h: lists and revokes locks, semaphores, barriers and elections for an
// operator. Threading: shard 0; `access` outlives the tasks.
#pragma once

#include "service/cluster/feature.h"

namespace asterias::admin {

struct Lock {
    struct Claim {
        std::string label, mode, value;  // `label` is the label of the claim's lease
        std::string token;               // empty while the claim waits
        uint64_t age_ms = 0;             // time spent holding the lock, or waiting for it
        JSON_FIELDS(label, mode, value, token, age_ms)
    };
    std::string name, mode;
    uint64_t limit = 0;  // the size of a semaphore or barrier
    uint64_t holding = 0, waiting = 0;
    std::vector<Claim> holders{}, waiters{};  // the first few, or one of each in a LockList
    JSON_FIELDS(name, mode, limit, holding, waiting, holders, waiters)
};

struct LockList {
    std::vector<Lock> locks{};
    bool more = false;  // more locks follow the last name
    JSON_FIELDS(locks, more)
};

}  // namespace asterias::admin

namespace asterias::node {

// All functions here may fail with InvalidArgument, Unavailable or Closed.
port::Task<Result<admin::LockList>> list_locks(ClusterAccess& access, std::string prefix,
                                               std::string after);
// Errors: also NotFound.
port::Task<Result<admin::Lock>> describe_lock(ClusterAccess& access, std::string name);
// Ends the leases of the lock's holders, and returns their number. Errors: also Timeout.
port::Task<Result<uint64_t>> revoke_holders(ClusterAccess& access, std::string name);
// Invalidates all leases and fencing tokens, and returns their new epoch. Errors: also Conflict.
port::Task<Result<uint64_t>> begin_era(ClusterAccess& access);

}  // namespace asterias::node
