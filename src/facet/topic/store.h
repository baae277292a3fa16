// facet/topic/store.h: access to the stored topic list, or to a log group, during one command. The
// keys are described in records.h, and omit the prefix of the collection.
#pragma once

#include "core/collection/facet_store.h"
#include "facet/topic/going_back.h"
#include "facet/topic/records.h"

namespace asterias::topic {

class Store : public kv::FacetStore {
public:
    explicit Store(kv::Run& run)
        : FacetStore(run), head(members::decode<StoreHead>(stored_head()).value()) {
        if (exists()) follow_recoveries(head, run.stored(0)->version, run.context.revision);
    }
    // Call this after the last change. It writes the head only if the command wrote anything.
    void finish() {
        if (writes() > 0) store_head(members::encode(head));
    }

    int64_t now_ms() const { return run().context.now_ms; }

    StoreHead head;
};

}  // namespace asterias::topic
