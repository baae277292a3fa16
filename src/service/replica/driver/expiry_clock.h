// service/replica/driver/expiry_clock.h: the time by which the data of a group expires. It is the
// wall time, unless the cluster is paused (core/catalogue/pause.h). Threading: the group's shard.
#pragma once

#include "core/catalogue/pause.h"
#include "service/replica/driver/group.h"

namespace asterias::replica {

inline int64_t expiry_clock_ms(const Group& group) {
    const int64_t wall_ms = group.parts.shard.clock().wall().millis();
    const auto known = group.parts.host.known_catalogue();
    return known ? catalogue::expiry_clock_ms(*known, group.keyspace, wall_ms) : wall_ms;
}

inline bool holds_timers(const Group& group) {
    const auto known = group.parts.host.known_catalogue();
    return known && catalogue::holds_timers(*known, group.keyspace);
}

}  // namespace asterias::replica
