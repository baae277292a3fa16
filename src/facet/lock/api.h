// facet/lock/api.h: the replies of the lock commands, for the code that reads them.
// Threading: plain data.
#pragma once

#include <optional>
#include <vector>

#include "core/store/reply/typed.h"

namespace asterias::api {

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
