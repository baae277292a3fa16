#include "facet/consumer/going_back.h"

#include "core/recovery/restored_lease.h"
#include "facet/consumer/epochs/records.h"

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

}  // namespace

void retire(TransactionRecord& record) {
    if (std::exchange(record.producer.epoch, kRetiredEpoch) == kRetiredEpoch) return;
    record.previous = {};
    record.connections.clear();
}

kv::Item restored(kv::Item item, int64_t age_ms) {
    if (item.space == kv::Space::Data) return kv::with_expired_lease(std::move(item));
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
