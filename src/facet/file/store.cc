#include "facet/file/store.h"

#include "base/mutant.h"
#include "core/collection/unreadable.h"
#include "core/store/lease.h"

namespace asterias::file {
namespace {

void add_garbage(Store& store, const Extent& extent) {
    const Garbage garbage{store.new_id(), extent, store.now_ms()};
    store.put_as(key_of(Table::Garbage, garbage.number), garbage);
    if (store.head.totals.garbage++ > 0) return;
    store.head.garbage_from = garbage.number;
    store.notify_collector();
}

void close_blob(Store& store, uint64_t blob) {
    store.remove(key_of(Table::Open, blob));
    kv::end_lease(store.run(), key_of(Table::Open, blob));
    --store.head.totals.open_blobs;
}

}  // namespace

Store::Store(kv::Run& run)
    : FacetStore(run, has_checksum), head(members::decode<Head>(stored_head()).value()) {}

void Store::finish() {
    buckets_.write_back(*this);
    if (writes() > 0) store_head(members::encode(head));
    if (rings_) kv::ring(run(), kCollectorNotification);
}

int64_t Store::surely_passed_ms() const {
    if (MUTANT(file_time_of_leader_trusted)) return now_ms();
    return std::min(now_ms(), run().context.agreed_time.earliest_ms);
}

int64_t Store::stamp_ms() const {
    constexpr int64_t kToleratedMs = 1000;  // clocks that differ by less count as right
    if (MUTANT(file_time_of_leader_trusted)) return now_ms();
    return std::max({now_ms(), run().context.agreed_time.latest_ms - kToleratedMs, int64_t{1}});
}

uint64_t Store::new_id() {
    return head.last_id = std::max(head.last_id + 1, run().context.commit_time.value);
}

FileOutcome<StoredBucket*> Store::bucket(const std::string& name) {
    if (is_bucket_name(name))
        if (StoredBucket* found = buckets_.find(*this, key_of(Table::Bucket, name))) return found;
    return refuse(Refusal::NoBucket);
}

kv::Striping striping_of(Store& store) {
    return store.get_as<kv::Striping>(key_of(Table::Striping)).value_or(kv::Striping());
}

FileOutcome<Opened> open_blob(Store& store, const OpenBlob& call) {
    if (call.groups > kv::kBulkGroupsMax ||
        (call.application != 0 && !is_application_database(call.application)))
        return refuse(Refusal::Invalid);
    const uint64_t era = store.run().context.era;
    uint64_t blob = store.new_id();
    kv::Striping striping = striping_of(store);
    bool has_changed = striping.widen(blob, call.groups);
    if (call.application != 0) has_changed |= striping.mark(blob);
    if (has_changed) store.put_as(key_of(Table::Striping), striping);
    if (striping.is_marked(blob))
        store.head.last_id = blob =
            kv::Striping::marked(blob, static_cast<uint16_t>(call.application));
    store.put_as(key_of(Table::Open, blob), Open{era});
    kv::begin_lease(store.run(), key_of(Table::Open, blob), kBlobLeaseMs, era);
    if (store.head.totals.open_blobs++ == 0) store.head.open_from = blob;
    const auto bucket = store.bucket(call.bucket);
    return Opened{.blob = blob,
                  .striping = std::move(striping),
                  .code = bucket ? (*bucket)->code : chunk::Code()};
}

FileOutcome<Nothing> abandon_blob(Store& store, const AbandonBlob& call) {
    if (store.get(key_of(Table::Open, call.blob))) {
        close_blob(store, call.blob);
        add_garbage(store, {call.blob});
    }
    return Nothing();
}

FileOutcome<Nothing> forget_garbage(Store& store, const ForgetGarbage& call) {
    if (call.numbers.size() > kGarbagePage) return refuse(Refusal::Invalid);
    for (const uint64_t number : call.numbers) {
        if (!store.get(key_of(Table::Garbage, number))) continue;
        store.remove(key_of(Table::Garbage, number));
        --store.head.totals.garbage;
    }
    for (const Garbage& first : oldest_garbage(store, 1))
        store.head.garbage_from = first.number;
    store.head.open_from = horizon(store);
    return Nothing();
}

std::optional<Held> held(Store& store, uint64_t blob) {
    return blob == 0 ? std::nullopt : store.get_as<Held>(key_of(Table::Held, blob));
}

FileOutcome<Nothing> seal(Store& store, const Extent& extent) {
    if ((extent.blob == 0) != (extent.bytes == 0)) return refuse(Refusal::Invalid);
    if (extent.blob == 0) return Nothing();
    const auto open = store.get_as<Open>(key_of(Table::Open, extent.blob));
    // Refuse a blob opened before the last restore or recovery, which may have lost its chunks.
    if (!open || (open->era != 0 && open->era < store.run().context.era))
        return refuse(Refusal::Expired);
    close_blob(store, extent.blob);
    store.put_as(key_of(Table::Held, extent.blob), Held{.committed_ms = store.stamp_ms()});
    return Nothing();
}

void hold(Store& store, const Extent& extent) {
    if (extent.blob == 0) return;
    auto record = held(store, extent.blob);
    if (!record) throw kv::DamagedRow();  // an uncounted copy would lose its chunks
    ++record->holders;
    store.put_as(key_of(Table::Held, extent.blob), *record);
}

void release(Store& store, const Extent& extent) {
    auto record = held(store, extent.blob);
    if (!record) return;
    if (--record->holders > 0) return store.put_as(key_of(Table::Held, extent.blob), *record);
    store.remove(key_of(Table::Held, extent.blob));
    add_garbage(store, extent);
}

std::vector<Garbage> oldest_garbage(Store& store, size_t count) {
    std::vector<Garbage> oldest;
    for (const kv::Pair& pair : store.with_prefix(
             key_of(Table::Garbage), std::min<uint64_t>(count, store.head.totals.garbage),
             key_of(Table::Garbage, store.head.garbage_from)))
        oldest.push_back(members::decode<Garbage>(pair.value).value());
    return oldest;
}

uint64_t horizon(Store& store) {
    const auto first =
        store.with_prefix(key_of(Table::Open), store.head.totals.open_blobs > 0 ? 1 : 0,
                          key_of(Table::Open, store.head.open_from));
    return first.empty() ? store.head.last_id + 1 : last_number(first[0].key.view());
}

}  // namespace asterias::file
