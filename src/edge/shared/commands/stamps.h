// edge/shared/commands/stamps.h: ASTERIAS.TIME, a hybrid logical clock (Kulkarni et al., 2014), and
// ASTERIAS.ID. Both follow the wall clock, and never go back while the node runs.
// Threading: one shard.
#pragma once

#include "core/store/command.h"
#include "port/shard.h"

namespace asterias::edge {

class Stamps {
public:
    explicit Stamps(port::Shard& shard) : shard_(shard) {}

    // Microseconds since 1970 times 4096, plus a counter, as text. Or an error.
    kv::Reply stamp_after(std::string_view given);
    // A UUID of version 7 (RFC 9562).
    kv::Reply unique_id();

private:
    uint64_t wall() const;

    port::Shard& shard_;
    uint64_t last_stamp_ = 0;
    uint64_t last_id_ = 0;  // its milliseconds and its counter
};

}  // namespace asterias::edge
