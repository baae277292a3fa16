// edge/resp/context.h: the node, the settings and the metrics, as every part of a door sees them.
#pragma once

#include "edge/resp/door.h"
#include "edge/resp/translate.h"
#include "edge/shared/lifetime.h"
#include "edge/shared/rows.h"

namespace asterias::edge_resp {

struct Client;
struct DoorParts;

struct Metrics {
    explicit Metrics(Registry& registry);

    Counter &commands, &accepted, &refused, &protocol_errors, &busy, &slow_listeners,
        &unread_closed, &wrong_passwords, &auth_timeouts, &guests_closed, &cut_turns, &crowds;
    Gauge &connected, &unfinished, &blocked;
    edge::Durations durations;
};

struct Context {
    Door& self;
    port::Shard& shard;
    execute::Strategy& strategy;
    About about;
    Options options;
    Metrics metrics;
    Log log;

    Instant now() const { return shard.clock().now(); }
    TranslateLimits limits() const {
        return {options.key_bytes_max, options.value_bytes_max, options.databases};
    }
    // Runs `what` with this door now, and with the other doors of the node a moment later.
    void everywhere(const std::function<void(Door&)>& what) const {
        what(self);
        if (about.other_doors) about.other_doors(what);
    }
};

}  // namespace asterias::edge_resp
