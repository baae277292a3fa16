#include "facet/zookeeper/head.h"

#include <bit>

#include "core/recovery/jumps.h"
#include "core/recovery/restored_lease.h"

namespace asterias::zookeeper {
namespace {

// The clock counts four million zxids in a second, so writes never catch up with it.
int64_t zxids_per_ms(int64_t zxid) { return int64_t{1} << (zxid < kWideZxid ? 12 : 22); }

}  // namespace

int64_t next_zxid(int64_t zxid) {
    const auto step = std::bit_floor(static_cast<uint64_t>(zxid / (kWideZxid / 2)) | 1);
    return (zxid | static_cast<int64_t>(step - 1)) + 1;
}

// A zxid that is ahead of the clock cannot catch up with it after a start. So the jump is short,
// unless the clock is of no use.
void Head::jump(int64_t now_ms) {
    constexpr int64_t kShortJumpMs = 256, kUselessLagMs = 60'000, kLongJump = int64_t{1} << 30;
    const int64_t last = std::max(zxid, logged), rate = zxids_per_ms(last),
                  clock_ms = recovery::clock_ms_for_jumps(now_ms);
    const bool is_useless = clock_ms == 0 || last / rate - clock_ms > kUselessLagMs;
    zxid = began = logged =
        next_zxid(std::max(last + (is_useless ? kLongJump : kShortJumpMs * rate), clock_ms * rate));
}

void Head::catch_up(int64_t now_ms, int64_t uptime_ms) {
    const int64_t clock_ms = recovery::clock_ms_for_jumps(now_ms), rate = zxids_per_ms(zxid);
    if (clock_ms - zxid / rate > std::max<int64_t>(uptime_ms, 0)) zxid = clock_ms * rate;
}

void Head::widen(int64_t now_ms) {
    zxid = std::max(zxid, kWideZxid);
    catch_up(now_ms, 0);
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
