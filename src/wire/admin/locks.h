// wire/admin/locks.h: locks, semaphores, barriers and elections, with their holders and queues.
#pragma once

#include "wire/admin/fields.h"

namespace asterias::admin {

struct Lock {
    struct Claim {
        std::string label, mode, value;  // the label is that of its lease
        std::string token;               // empty while it waits
        uint64_t age_ms = 0;             // for so long it holds, or waits
        JSON_FIELDS(label, mode, value, token, age_ms)
    };
    std::string name, mode;
    uint64_t limit = 0;  // of a semaphore or barrier
    uint64_t holding = 0, waiting = 0;
    std::vector<Claim> holders{}, waiters{};  // the first ones; in a list only one of each
    JSON_FIELDS(name, mode, limit, holding, waiting, holders, waiters)
};

struct LockList {
    std::vector<Lock> locks{};
    bool more = false;  // behind the last name
    JSON_FIELDS(locks, more)
};

}  // namespace asterias::admin
