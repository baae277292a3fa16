// facet/topic/store.h: the collection of the list of topics, or of a group of logs, during one
// command. Its keys are those of records.h, without the prefix of the collection.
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
    // Behind the last change. A command that has changed nothing writes nothing.
    void finish() {
        if (writes() > 0) store_head(members::encode(head));
    }

    int64_t now_ms() const { return run().context.now_ms; }

    StoreHead head;
};

}  // namespace asterias::topic
