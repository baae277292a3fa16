#include "tool/restore/live_items.h"

#include <algorithm>

namespace asterias::app {

Result<> read_live(BackupCluster& cluster, const LiveKeyspace& keyspace,
                   const std::function<bool(const kv::Item&)>& take) {
    const bool is_ring = keyspace.settings.is_ring();
    for (const LiveGroup& group : keyspace.groups) {
        FrozenView view = FrozenView::of(group);
        if (!is_ring) view = TRY(cluster.freeze(group));
        Bytes key;  // a slice of a ring repeats the key whose elements it continues
        const auto take_new = [&](const kv::Item& item) {
            return (item.space == kv::Space::Data && std::exchange(key, item.key) == item.key) ||
                   take(item);
        };
        std::string cursor;
        do {
            const BackupCluster::Slice slice = TRY(cluster.read(view, cursor));
            cursor = std::ranges::all_of(slice.items, take_new) ? slice.next : "";
        } while (!cursor.empty());
        if (!is_ring) TRY(cluster.close(view));
    }
    return {};
}

void Fingerprint::add(const kv::Item& item) {
    const std::hash<std::string_view> hash;
    const uint64_t key = hash(item.key.view());
    if (!std::ranges::count(kv::element_spaces(), item.space)) owner_ = key;
    wire::Writer all;
    all.u8(std::to_underlying(item.space)).u64(owner_).u64(key).u64(hash(item.value.view()));
    sum_ += hash(all.take().view());
    ++items_;
}

}  // namespace asterias::app
