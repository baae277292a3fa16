// wire/admin/transactions.h: the transactions over groups that are not finished.
#pragma once

#include "wire/admin/replicas.h"

namespace asterias::admin {

struct TransactionList {
    // What one group has of a transaction.
    struct Part {
        std::string id, keyspace;
        uint64_t coordinator = 0;  // its node
        std::string state;         // prepared, or committed
        // Prepared: the group that decides. Committed: those that have to install their writes.
        std::vector<std::string> waits_for{};
        uint64_t keys = 0;  // that it has locked
        std::string first_key{};
        uint64_t age_ms = 0;
        JSON_FIELDS(id, keyspace, coordinator, state, waits_for, keys, first_key, age_ms)
    };
    struct Silent {
        std::string keyspace, error;
        JSON_FIELDS(keyspace, error)
    };

    std::vector<Part> transactions{};
    std::vector<Silent> not_asked{};
    JSON_FIELDS(transactions, not_asked)
};

}  // namespace asterias::admin
