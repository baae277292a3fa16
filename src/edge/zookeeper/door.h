// edge/zookeeper/door.h: the ZooKeeper port, and what its connections share. Threading: one shard.
#pragma once

#include "edge/shared/users/logins.h"
#include "edge/zookeeper/limits.def"
#include "edge/zookeeper/options.h"
#include "edge/zookeeper/watches.h"

namespace asterias::edge_zookeeper {

struct Metrics {
    explicit Metrics(Registry& registry);

    Counter &requests, &responses, &events, &errors;
    Gauge &connections, &watches, &outstanding;
};

// The milliseconds from the arrival of a request to its response.
struct Latency {
    int64_t least = 0, most = 0, sum = 0, count = 0;

    void add(int64_t ms) {
        least = count++ == 0 ? ms : std::min(least, ms);
        most = std::max(most, ms);
        sum += ms;
    }
};

struct DoorParts {
    DoorParts(edge::Gateway& owner, Options settings);

    // Returns why the port can give no session now, or an empty text.
    std::string_view obstacle() const;
    int64_t uptime_ms() const;

    edge::Gateway& gateway;
    const Options options;
    const Instant began;
    const size_t buffers_bytes_max, watch_bytes_max;
    size_t buffers_bytes = 0;
    Metrics metrics;
    Latency latency;
    WatchTotals watches{metrics.watches};
    edge::Logins logins;
    edge::WrongPasswordLog wrong_passwords;
    std::optional<Instant> last_logged;
    Backend backend{gateway};
    Tail tail{gateway, backend};
};

std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, Options options);

}  // namespace asterias::edge_zookeeper
