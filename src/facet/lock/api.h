// facet/lock/api.h: the lock commands and their replies, for the code that calls them.
// Threading: plain data.
#pragma once

#include <optional>
#include <vector>

#include "core/store/reply/typed.h"
#include "proto/resp/typed_request.h"

namespace asterias::api {

struct LeaseGrant {
    Word ttl;
    Option label{};
    REQUEST_FIELDS(LeaseGrant, ttl, label)
};

struct LeaseRenew {
    Word lease;
    REQUEST_FIELDS(LeaseRenew, lease)
};

struct LeaseRevoke {
    Word lease;
    REQUEST_FIELDS(LeaseRevoke, lease)
};

struct LockAcquire {
    Word lock, lease;
    Option value{};
    bool is_shared = false;
    Option limit{}, wait{};
    bool stay = false;
    REQUEST_FIELDS(LockAcquire, lock, lease, value, is_shared, limit, wait, stay)
};

// The reply is a list of LockRow.
struct LockList {
    Option prefix{}, after{}, count{};
    REQUEST_FIELDS(LockList, prefix, after, count)
};

// A holder or a waiter. It has no lease ID, because a lease ID is its owner's secret.
struct LockClaim {
    Bytes label{}, mode{}, value{};
    std::optional<Bytes> token{};
    int64_t age_ms = 0;
    REPLY_FIELDS(label, mode, value, token, age_ms)
};

// The description of one lock, and an item of the list of locks.
struct LockRow {
    Bytes name{}, mode{};
    uint64_t limit = 0, holding = 0, waiting = 0;
    std::vector<LockClaim> holders{}, waiters{};
    REPLY_FIELDS(name, mode, limit, holding, waiting, holders, waiters)
};

}  // namespace asterias::api
