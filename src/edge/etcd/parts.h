// edge/etcd/parts.h: the state that the connections of one etcd door share. Threading: one shard.
#pragma once

#include <list>

#include "edge/etcd/access.h"
#include "edge/etcd/compactor.h"
#include "edge/etcd/concurrency/withdrawals.h"
#include "edge/etcd/limits.def"
#include "edge/etcd/methods.h"
#include "edge/etcd/options.h"
#include "edge/etcd/watches.h"

namespace asterias::edge_etcd {

// The memory of the large responses that a shard puts together. If they use up
// etcd-buffers-bytes-max, only the oldest one goes on, so that each is completed in turn.
// Threading: one shard.
struct Buffers {
    size_t gathered_bytes = 0, unread_bytes = 0;
    std::list<size_t> gathered{};  // the bytes of each response, the oldest first

    bool is_used_up() const { return gathered_bytes + unread_bytes >= kBuffersBytesMax; }
};

// The share of one response.
class Gathered {
public:
    explicit Gathered(Buffers& all) : all_(all), own_(all.gathered.insert(all.gathered.end(), 0)) {}
    Gathered(const Gathered&) = delete;
    ~Gathered() {
        set(0);
        all_.gathered.erase(own_);
    }

    size_t bytes() const { return *own_; }
    void set(size_t bytes) { all_.gathered_bytes += bytes - std::exchange(*own_, bytes); }
    bool may_grow() const {
        return !all_.is_used_up() ||
               (own_ == all_.gathered.begin() && all_.unread_bytes <= kBuffersBytesMax);
    }

private:
    Buffers& all_;
    const std::list<size_t>::iterator own_;
};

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
