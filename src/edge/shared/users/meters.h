// edge/shared/users/meters.h: counts the bytes of clients that have a quota, for all shards and
// connections of a node. Threading: any shard.
#pragma once

#include <algorithm>
#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <tuple>

#include "base/time.h"
#include "core/users/users.h"

namespace asterias::edge {

// A token bucket, kept as the time at which the bytes so far are paid for.
class Meter {
public:
    // Kafka measures a rate over ten seconds or more, so its clients expect this burst.
    static constexpr Duration kBurstTime = seconds(10);
    static constexpr Duration kPauseMax = seconds(3600);

    // Requires: `bytes_per_second` is not 0.
    explicit Meter(uint64_t bytes_per_second) : rate(bytes_per_second) {}

    // Returns how long a client has to pause until it is within the rate.
    Duration pause(Instant now) const { return std::max(debt(now) - kBurstTime, Duration::zero()); }
    // Requires: `bytes` is below 8 GiB.
    void charge(size_t bytes, Instant now) {
        const int64_t at = now.time_since_epoch().count();
        const int64_t latest = at + (kBurstTime + kPauseMax).count();
        const auto cost = static_cast<int64_t>(bytes * Duration(seconds(1)).count() / rate);
        int64_t before = paid_at_.load(std::memory_order_relaxed);
        while (!paid_at_.compare_exchange_weak(
            before, std::min(std::max(before, at) + cost, latest), std::memory_order_relaxed)) {
        }
    }
    Duration debt(Instant now) const {
        return Duration(paid_at_.load(std::memory_order_relaxed)) - now.time_since_epoch();
    }

    const uint64_t rate;

private:
    std::atomic<int64_t> paid_at_{0};  // nanoseconds of Instant
};

class Meters {
public:
    // The clients that share the meter, whether it counts fetches, and its rate.
    using Key = std::tuple<users::QuotaEntity, bool, uint64_t>;

    // A meter is forgotten when no connection holds it and its bytes are paid for.
    std::shared_ptr<Meter> of(const Key& key, Instant now) {
        const std::lock_guard lock(mutex_);
        if (all_.size() > 2 * kept_) {
            std::erase_if(all_, [now](const auto& one) {
                return one.second.use_count() == 1 && one.second->debt(now) <= Duration::zero();
            });
            kept_ = all_.size();
        }
        std::shared_ptr<Meter>& meter = all_[key];
        if (!meter) meter = std::make_shared<Meter>(std::get<uint64_t>(key));
        return meter;
    }

private:
    std::mutex mutex_;
    std::map<Key, std::shared_ptr<Meter>> all_;
    size_t kept_ = 0;  // by the last sweep
};

}  // namespace asterias::edge
