#include "facet/topic/going_back.h"

#include "core/collection/collection.h"
#include "core/recovery/jumps.h"
#include "core/store/lease.h"
#include "facet/topic/records.h"

namespace asterias::topic {
namespace {

// The jump grows with the age of the backup faster than a partition can take records. So a second
// restore of one backup also passes the offsets that followed the first.
constexpr int64_t kOffsetsPerMs = 1000;
constexpr int64_t kAgeMsMost = 1'000'000'000'000;  // a wrong clock must not use up the offsets

kv::Item with_jump(kv::Item item, int64_t age_ms) {
    auto record = kv::decode_record(item.value);
    if (!record || kv::spread_id(*record).empty()) return item;
    auto head = members::decode<StoreHead>(record->value.suffix(kv::kCollectionHeadBytes));
    if (!head) return item;
    head->jumped += kOffsetJump + std::clamp<int64_t>(age_ms, 0, kAgeMsMost) * kOffsetsPerMs;
    wire::Writer out;
    members::write_member(out.raw(record->value.view().substr(0, kv::kCollectionHeadBytes)), *head);
    record->value = out.take();
    item.value = kv::encode(*record);
    return item;
}

kv::Item with_fenced_transaction(kv::Item item) {
    constexpr size_t kPartAt = 1 + 8 + 2;  // behind the table, the topic's ID and the partition
    const std::string_view key = item.key.view();
    if (key.size() <= kPartAt || key[0] != std::to_underlying(Table::Small) ||
        key[kPartAt] != std::to_underlying(Part::Producer))
        return item;
    auto state = members::decode<ProducerState>(item.value);
    if (!state || !state->is_open) return item;
    state->epoch = INT16_MAX - 1;  // the coordinator grants it to no producer
    item.value = members::encode(*state);
    return item;
}

}  // namespace

kv::Item restored(kv::Item item, int64_t age_ms) {
    if (item.space == kv::Space::Elements) return with_fenced_transaction(std::move(item));
    const bool is_head = item.space == kv::Space::Data && item.key.size() >= 2 &&
                         item.database() != kv::kLeaseDatabase;
    return is_head ? with_jump(std::move(item), age_ms) : item;
}

int64_t jump_of_recoveries(kv::Revision stored, kv::Revision now) {
    return recovery::jumps_between(stored, now) * (kOffsetJump / 2);
}

}  // namespace asterias::topic
