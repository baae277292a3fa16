// app/server/machine/descriptors.h: how the file descriptors of the process are divided.
#pragma once

#include "app/config/settings.h"

namespace asterias::app {

// Connections that the process has descriptors for. Files come first: a journal that cannot open
// its next segment ends the node, so clients must never be able to take the last descriptor.
// Those that only wait for their last bytes are counted with the others.
struct ConnectionLimits {
    size_t all = 0;         // per shard
    size_t resp = 0;        // per shard
    size_t handshakes = 0;  // per shard, beside `resp`
    size_t http = 0;        // per shard
    size_t closing = 0;     // of HTTP, beside `http`
    size_t clients = 0;     // of the Redis port, for the node: maxclients, or `resp` of all shards
};

// The limit to which the process may raise its descriptors.
uint64_t descriptors_allowed();
// Raises the limit of the process as far as it can.
ConnectionLimits connection_limits(const config::Settings& settings);
void tell_fewer_clients(const config::Settings& settings, const ConnectionLimits& limits, Log log);

}  // namespace asterias::app
