#include "facet/zookeeper/head.h"

#include "core/recovery/jumps.h"
#include "core/recovery/restored_lease.h"

namespace asterias::zookeeper {

// The clock counts four million zxids in a millisecond, so writes never catch up with it.
constexpr int64_t kPerMillisecond = int64_t{1} << 22;

void Head::jump(int64_t now_ms) {
    constexpr int64_t kJumpLeast = int64_t{1} << 30;
    zxid = began = logged = std::max(std::max(zxid, logged) + kJumpLeast,
                                     recovery::clock_ms_for_jumps(now_ms) * kPerMillisecond);
}

void Head::catch_up(int64_t now_ms, int64_t uptime_ms) {
    const int64_t clock_ms = recovery::clock_ms_for_jumps(now_ms);
    if (clock_ms - zxid / kPerMillisecond > std::max<int64_t>(uptime_ms, 0))
        zxid = clock_ms * kPerMillisecond;
}

kv::Item restored(kv::Item item, int64_t now_ms) {
    if (item.space != kv::Space::Data || item.key.size() < 2) return item;
    if (item.database() == kv::kLeaseDatabase) return kv::with_expired_lease(std::move(item));
    auto record = kv::decode_record(item.value);
    if (!record || kv::spread_id(*record).empty()) return item;
    auto head = members::decode<Head>(record->value.suffix(kv::kCollectionHeadBytes));
    if (!head) return item;
    head->jump(now_ms);
    head->era = 0;  // the eras of two clusters have no order
    record->value = Bytes::copy(record->value.str().substr(0, kv::kCollectionHeadBytes) +
                                members::encode(*head).str());
    item.value = kv::encode(*record);
    return item;
}

}  // namespace asterias::zookeeper
