#include "facet/consumer/expiry.h"

#include "facet/consumer/change_log.h"
#include "facet/consumer/group.h"
#include "facet/consumer/offsets.h"
#include "facet/consumer/transactions.h"

namespace asterias::consumer {
namespace {

// Adds some of the groups from before kv::Level::Packs to the indexes. Their transactional IDs
// need no such step, because each of them still has a lease.
void index_groups(Store& store) {
    const std::string own = key_of(Table::Sweep);
    const Bytes from = store.get(own).value_or(Bytes());
    size_t groups = 0;
    for (const kv::Pair& pair :
         store.with_prefix(key_of(Table::Group), kPageItems + 1, from.view())) {
        if (++groups > kPageItems || store.is_step_full()) return store.put(own, pair.key);
        const std::string name = first_name_in(pair.key.view());
        Group(store, name).save();
        store.count_work(name);
        for (const std::string& topic : topics_of_group(store, name)) {
            store.put(key_of(Table::TopicGroup, topic, name), kv::kPresent);
            store.count_work(name);
        }
    }
    store.remove(own);
    store.head.is_indexed = true;
}

// `examine` deletes the record with this name, or files it again.
void sweep_index(Store& store, Table table, void (*examine)(Store&, const std::string&)) {
    if (store.kept_ms(table) == 0) return;
    int64_t& from_ms = store.idle_index(table).from_ms;
    const auto page =
        store.page_from(key_of(table), Store::idle_key(table, from_ms, ""), kPageItems);
    for (const kv::Pair& pair : page.items) {
        const std::string_view key = pair.key.view();
        const auto since_ms = static_cast<int64_t>(from_big_endian(key.substr(1, 8)));
        const int64_t due_ms = store.due_ms(table, since_ms);
        if (due_ms > store.now_ms() || store.is_step_full()) return store.sweep_at(due_ms);
        from_ms = since_ms;
        store.remove(key);
        examine(store, std::string(key.substr(1 + 8)));
        store.count_work(key);
    }
    if (page.has_more) store.sweep_at(store.now_ms());
}

}  // namespace

void sweep(Store& store) {
    kv::end_lease(store.run(), key_of(Table::Sweep));
    store.head.sweep_ms = 0;
    if (!store.is_upgraded()) return;
    if (!store.head.is_indexed) index_groups(store);
    sweep_index(store, Table::IdleId, expire_transactional_id);
    sweep_index(store, Table::IdleGroup, expire_offsets);
    clean_log(store);
}

}  // namespace asterias::consumer
