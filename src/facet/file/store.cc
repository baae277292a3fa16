#include "facet/file/store.h"

#include "base/mutant.h"

namespace asterias::file {

Store::Store(kv::Run& run) : FacetStore(run), head(members::decode<Head>(stored_head()).value()) {}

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

}  // namespace asterias::file
