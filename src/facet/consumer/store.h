// facet/consumer/store.h: the collection of the keyspace @consumers during one command.
#pragma once

#include "core/collection/facet_store.h"
#include "facet/consumer/records.h"

namespace asterias::consumer {

template <typename T>
using Answer = std::expected<T, Refusal>;
inline std::unexpected<Refusal> refuse(Refusal refusal) { return std::unexpected(refusal); }

class Store : public kv::FacetStore {
public:
    explicit Store(kv::Run& run);
    // Behind the last change. A command that has changed nothing writes nothing.
    void finish();

    int64_t now_ms() const { return run().context.now_ms; }
    // Requires: `count` elements have such a key.
    void remove_all(std::string_view prefix, uint64_t count);

    Head head;

private:
    Head head_before_;
};

}  // namespace asterias::consumer
