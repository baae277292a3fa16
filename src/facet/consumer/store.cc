#include "facet/consumer/store.h"

#include "core/recovery/jumps.h"

namespace asterias::consumer {

Store::Store(kv::Run& run) : FacetStore(run), head(members::decode<Head>(stored_head()).value()) {
    if (exists() && recovery::jumps_between(run.stored(0)->version, run.context.revision))
        head.retired_producer = head.last_producer;
    head_before_ = head;
}

void Store::finish() {
    if (writes() > 0 || head != head_before_) store_head(members::encode(head));
}

void Store::remove_all(std::string_view prefix, uint64_t count) {
    if (count >= kv::kCutLeast)
        return remove_range(prefix, kv::after_prefix(Bytes::copy(prefix)).view());
    for (const kv::Pair& pair : with_prefix(prefix, count))
        remove(pair.key.view());
}

}  // namespace asterias::consumer
