// edge/shared/commands/client_memory.h: MEMORY STATS and MEMORY DOCTOR, added up shard by shard.
#pragma once

#include "edge/shared/context.h"

namespace asterias::edge {

class ClientMemory {
public:
    // On the shard of `gateway`.
    void add(const Gateway& gateway);
    kv::Reply stats() const;
    kv::Reply advice() const;

private:
    size_t clients_ = 0;
    size_t commands_ = 0, requests_ = 0, replies_ = 0;  // bytes: on their way; incomplete; unsent
    size_t awaited_ = 0;
    size_t commands_max_ = 0, requests_max_ = 0, awaited_max_ = 0;
    std::string advice_;
};

}  // namespace asterias::edge
