// edge/proxy/node/cache.h: the responses that a node caches. Reference: RFC 9111.
// 1. Of all requests that miss the same key, one fetches the response, and the others wait.
// 2. An uncacheable response leaves a marker, so that later requests do not queue up.
// 3. A response counts against the limit until the last client has received it.
// Threading: any shard.
#pragma once

#include <list>
#include <map>
#include <memory>
#include <mutex>

#include "base/metrics.h"
#include "edge/proxy/limits.def"
#include "port/shard.h"
#include "proto/http/request.h"

namespace asterias::edge_proxy {

// Returns how long a response may be reused, at most `longest`, or 0 if it is not cacheable.
Duration freshness_of(const http::Message& response, Duration longest);

// A cached response. It is immutable once it is in the cache.
struct Stored {
    Stored() = default;
    Stored(const Stored&) = delete;
    ~Stored() {
        if (account) account->fetch_sub(charged);
    }

    std::string head;
    BytesBuilder filling;
    Bytes body;
    http::Pairs varies;  // the request headers that Vary lists
    Instant fetched{};
    size_t charged = 0;
    std::shared_ptr<std::atomic<size_t>> account;
};

class Cache {
public:
    // Only the shard `shard` may access `wake`.
    struct Waiter {
        ShardId shard;
        std::function<void()> wake;
    };
    struct Found {
        enum class Next : uint8_t { Use, Fill, Wait, Pass } next;
        std::shared_ptr<const Stored> stored{};  // set if `next` is Use
        std::shared_ptr<Waiter> waiter{};        // set for Wait; the caller sets its `wake`
        uint64_t fill = 0;                       // set for Fill; to be passed to finish()
    };

    Cache(size_t bytes_max, Gauge& bytes) : bytes_max_(bytes_max), gauge_(bytes) {}

    Found find(const std::string& key, port::Shard& shard);
    // Reserves `bytes` more bytes for a response. Returns false if the cache has no room.
    bool charge(Stored& stored, size_t bytes);
    // Ends a fill and wakes its waiters. If `stored` is null, requests bypass the cache for `time`.
    void finish(const std::string& key, uint64_t fill, std::shared_ptr<const Stored> stored,
                Duration time, port::Shard& shard);
    void remove_all(const std::string& prefix, port::Shard& shard);

private:
    struct Slot;
    using Slots = std::map<std::string, Slot>;
    struct Slot {
        std::shared_ptr<const Stored> stored{};
        Instant until{};
        uint64_t fill = 0;  // the ID of the fill in progress, or 0
        std::vector<std::shared_ptr<Waiter>> waiters{};
        std::list<const std::string*>::iterator use{};  // its entry in uses_; unset during a fill
    };
    bool make_room(size_t bytes);
    Slots::iterator erase(Slots::iterator at);
    static void wake(Slot& slot, port::Shard& shard);

    const size_t bytes_max_;
    Gauge& gauge_;
    const std::shared_ptr<std::atomic<size_t>> bytes_ = std::make_shared<std::atomic<size_t>>(0);
    std::mutex mutex_;
    Slots slots_;
    std::list<const std::string*> uses_;  // the keys, least recently used first
    uint64_t last_fill_ = 0;
};

}  // namespace asterias::edge_proxy
