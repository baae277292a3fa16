// facet/file/store.h: the collection of @files during one command. Its keys are those of records.h.
#pragma once

#include "core/collection/facet_store.h"
#include "facet/file/records.h"

namespace asterias::file {

inline std::unexpected<Failure> refuse(Refusal why) { return std::unexpected(Failure{why}); }
// A refusal is not an error reply, because an error would take back that a blob was discarded.
inline kv::Reply reply_of(const Failure& failure) {
    return kv::Reply::number(std::to_underlying(failure.why));
}

class Store : public kv::FacetStore {
public:
    explicit Store(kv::Run& run);
    // Behind the last change. A command that has changed nothing writes nothing.
    void finish();

    int64_t now_ms() const { return run().context.now_ms; }
    // Above all earlier ones, also those from before a drop or a restore.
    uint64_t new_id();
    // The bucket stays valid during the command, and finish() writes what has changed in it.
    Outcome<StoredBucket*> bucket(const std::string& name);
    void ring_chores() { rings_ = true; }

    Head head;

private:
    kv::RecordCache<StoredBucket> buckets_;
    bool rings_ = false;
};

}  // namespace asterias::file
