// core/recovery/restored_lease.h: ends a lease as a restore loads it (core/store/lease.h).
#pragma once

#include "core/store/items.h"
#include "core/store/lease.h"

namespace asterias::kv {

// Requires: the item is of the keyspace of a facet. Any other item than a timer stays as it is.
inline Item with_expired_lease(Item item) {
    if (item.space != Space::Data || item.key.size() < 2 || item.database() != kLeaseDatabase)
        return item;
    auto record = decode_record(item.value);
    if (!record) return item;
    record->value = encode(LeaseTimer{.ttl_ms = 1});
    item.value = encode(*record);
    return item;
}

}  // namespace asterias::kv
