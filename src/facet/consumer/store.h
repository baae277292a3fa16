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
    // Writes the changes. Call it last. A command that has changed nothing writes nothing.
    void finish();

    // Refuses a call that names a group with an invalid name.
    static std::optional<kv::Reply> refusal_of(const auto& request) {
        if constexpr (requires { request.sender; }) return refusal_of(request.sender);
        if constexpr (requires { request.commit; }) return refusal_of(request.commit);
        if constexpr (requires { request.group; })
            if (!is_name(request.group)) return reply_of(Refusal::InvalidGroup);
        return std::nullopt;
    }

    int64_t now_ms() const { return run().context.now_ms; }
    // Removes all elements whose keys have this prefix. Requires: there are `count` of them.
    void remove_all(std::string_view prefix, uint64_t count);

    Head head;

private:
    Head head_before_;
};

}  // namespace asterias::consumer
