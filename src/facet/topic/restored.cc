#include "facet/topic/restored.h"

#include "facet/topic/records.h"

namespace asterias::topic {

kv::Item restored(kv::Item item) {
    constexpr size_t kPartAt = 1 + 8 + 2;  // behind the table, the topic's ID and the partition
    const std::string_view key = item.key.view();
    if (item.space != kv::Space::Elements || key.size() <= kPartAt ||
        key[0] != std::to_underlying(Table::Small) ||
        key[kPartAt] != std::to_underlying(Part::Producer))
        return item;
    auto state = members::decode<ProducerState>(item.value);
    if (!state || !state->is_open) return item;
    state->epoch = INT16_MAX - 1;  // the coordinator grants it to no producer
    item.value = members::encode(*state);
    return item;
}

}  // namespace asterias::topic
