#include "facet/consumer/going_back.h"

#include "core/collection/collection.h"
#include "core/recovery/restored_lease.h"
#include "facet/consumer/epochs/calls.h"

namespace asterias::consumer {
namespace {

// The jump grows by one for each second of the backup's age, so a second restore of one backup
// also passes the generations that followed the first.
constexpr int64_t kGenerationJump = 100'000;

void jump(GroupRecord& group, int64_t age_ms) {
    const int64_t jumped = group.generation + kGenerationJump + std::max<int64_t>(age_ms, 0) / 1000;
    group.generation = static_cast<int32_t>(jumped % INT32_MAX);
    group.joined = 0;  // they have asked for a generation that does not follow any more
}

template <typename Record>
void rewrite(kv::Item& item, auto change) {
    auto record = members::decode<Record>(item.value);
    if (!record) return;
    change(*record);
    item.value = members::encode(*record);
}

kv::Item with_resumed_head(kv::Item item, int64_t now_ms) {
    auto record = kv::decode_record(item.value);
    if (!record || kv::spread_id(*record).empty()) return item;
    auto head = members::decode<Head>(record->value.suffix(kv::kCollectionHeadBytes));
    if (!head) return item;
    head->resumed_ms = now_ms;
    wire::Writer out;
    members::write_member(out.raw(record->value.view().substr(0, kv::kCollectionHeadBytes)), *head);
    record->value = out.take();
    item.value = kv::encode(*record);
    return item;
}

}  // namespace

void retire(TransactionRecord& record) {
    if (std::exchange(record.producer.epoch, kRetiredEpoch) == kRetiredEpoch) return;
    record.previous = {};
    record.connections.clear();
}

kv::Item restored(kv::Item item, int64_t age_ms, int64_t now_ms) {
    if (item.space == kv::Space::Data)
        return item.key.size() >= 2 && item.database() == kv::kFacetDatabase
                   ? with_resumed_head(std::move(item), now_ms)
                   : kv::with_expired_lease(std::move(item));
    if (item.space != kv::Space::Elements || item.key.empty()) return item;
    const auto table = static_cast<Table>(item.key[0]);
    if (table == Table::Transaction) rewrite<TransactionRecord>(item, retire);
    if (table == Table::Consumer)
        rewrite<epochs::Consumer>(item, [](epochs::Consumer& member) { member.has_left = true; });
    if (table == Table::Group)
        rewrite<GroupRecord>(item, [age_ms](GroupRecord& group) { jump(group, age_ms); });
    return item;
}

}  // namespace asterias::consumer
