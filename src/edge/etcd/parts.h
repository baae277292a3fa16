// edge/etcd/parts.h: the state that the connections of one etcd door share. Threading: one shard.
#pragma once

#include "edge/etcd/access.h"
#include "edge/etcd/admin/call_counts.h"
#include "edge/etcd/compactor.h"
#include "edge/etcd/concurrency/withdrawals.h"
#include "edge/etcd/gathered.h"
#include "edge/etcd/limits.def"
#include "edge/etcd/options.h"
#include "edge/etcd/watches.h"

namespace asterias::edge_etcd {

// A connection may always buffer this many bytes, so that large messages never block small ones.
inline constexpr size_t kSmallBytes = 64 * 1024;
inline constexpr Duration kRequestTimeout = milliseconds(kRequestTimeoutMs);

struct Metrics {
    explicit Metrics(Registry& registry);

    Counter &requests, &errors, &events;
    Gauge &connections, &watches;
};

struct EtcdParts {
    edge::Gateway& gateway;
    const Options options;
    Metrics metrics;
    Backend backend{gateway, *options.node};
    Access access{gateway, backend};
    Watches watches{gateway, backend};
    Withdrawals withdrawals{gateway, backend};
    CallCounts call_counts{options.node->call_counts};
    Compactor compactor{gateway, backend, options};
    Buffers buffers{};
    size_t calls = 0, request_bytes = 0, watched_bytes = 0;
};

}  // namespace asterias::edge_etcd
