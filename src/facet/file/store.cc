#include "facet/file/store.h"

namespace asterias::file {

Store::Store(kv::Run& run) : FacetStore(run), head(members::decode<Head>(stored_head()).value()) {}

void Store::finish() {
    for (const auto& [name, loaded] : buckets_)
        if (Bytes now = members::encode(loaded.bucket); now != loaded.stored)
            put(key_of(Table::Bucket, name), std::move(now));
    if (writes() > 0) store_head(members::encode(head));
    if (rings_) kv::ring(run(), kChoresBell);
}

uint64_t Store::new_id() {
    return head.last_id = std::max(head.last_id + 1, run().context.commit_time.value);
}

Outcome<StoredBucket*> Store::bucket(const std::string& name) {
    if (const auto known = buckets_.find(name); known != buckets_.end())
        return &known->second.bucket;
    const auto stored = is_bucket_name(name) ? get(key_of(Table::Bucket, name)) : std::nullopt;
    if (!stored) return refuse(Refusal::NoBucket);
    Loaded& loaded = buckets_[name] = {*stored, members::decode<StoredBucket>(*stored).value()};
    return &loaded.bucket;
}

}  // namespace asterias::file
