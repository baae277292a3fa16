// edge/proxy/node/cache.h: the responses that a node reuses. Reference: RFC 9111.
// 1. Of all requests that miss the same key, one fills it, and the others wait.
// 2. A response that cannot be kept leaves a mark, so that later requests do not wait in a row.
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

// How long a response may be reused, at most `longest`. 0 if it must not be kept.
Duration freshness_of(const http::Message& response, Duration longest);

// It does not change once the cache has it.
struct Stored {
    Stored() = default;
    Stored(const Stored&) = delete;
    ~Stored() {
        if (account) account->fetch_sub(charged);
    }

    std::string head;
    BytesBuilder filling;
    Bytes body;
    http::Pairs varies;  // the headers of the request that Vary names
    Instant fetched{};
    size_t charged = 0;
    std::shared_ptr<std::atomic<size_t>> account;
};

class Cache {
public:
    // `wake` is touched only on `shard`.
    struct Waiter {
        ShardId shard;
        std::function<void()> wake;
    };
    struct Found {
        enum class Next : uint8_t { Use, Fill, Wait, Pass } next;
        std::shared_ptr<const Stored> stored{};  // for Use
        std::shared_ptr<Waiter> waiter{};        // for Wait; the caller sets its `wake`
        uint64_t fill = 0;                       // for Fill; the caller passes it to finish()
    };

    Cache(size_t bytes_max, Gauge& bytes) : bytes_max_(bytes_max), gauge_(bytes) {}

    Found find(const std::string& key, port::Shard& shard);
    // Makes room for so many more bytes of a response. Returns false if there is none.
    bool charge(Stored& stored, size_t bytes);
    // Ends a fill, and wakes those that wait. Without a response, requests pass for `time`.
    void finish(const std::string& key, uint64_t fill, std::shared_ptr<const Stored> stored,
                Duration time, port::Shard& shard);
    void remove_all(const std::string& prefix, port::Shard& shard);

private:
    struct Slot;
    using Slots = std::map<std::string, Slot>;
    struct Slot {
        std::shared_ptr<const Stored> stored{};
        Instant until{};
        uint64_t fill = 0;  // 0 unless it is being filled
        std::vector<std::shared_ptr<Waiter>> waiters{};
        std::list<const std::string*>::iterator use{};  // unless it is being filled
    };
    bool make_room(size_t bytes);
    Slots::iterator erase(Slots::iterator at);
    static void wake(Slot& slot, port::Shard& shard);

    const size_t bytes_max_;
    Gauge& gauge_;
    const std::shared_ptr<std::atomic<size_t>> bytes_ = std::make_shared<std::atomic<size_t>>(0);
    std::mutex mutex_;
    Slots slots_;
    std::list<const std::string*> uses_;  // keys; the one that was used last is at the end
    uint64_t last_fill_ = 0;
};

}  // namespace asterias::edge_proxy
