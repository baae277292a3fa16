// edge/dashboard/report.h: what one node reports of itself, and the traffic and health metrics that
// follow from it.
#pragma once

#include <array>
#include <deque>
#include <map>
#include <set>
#include <string>

#include "base/bytes.h"
#include "base/metrics.h"
#include "base/result.h"
#include "wire/admin/fields.h"

namespace asterias::dashboard {

// What one node reports of itself: its /status and its counters. Pure.

using Buckets = std::array<uint64_t, Histogram::kBuckets>;

// The figures of each protocol, by their names. A protocol lacks those that it does not count.
template <typename Number>
using ByProtocol = std::map<std::string, std::map<std::string, Number>>;
using Protocols = ByProtocol<uint64_t>;
inline constexpr std::string_view kConnections = "connections";  // the one figure that may fall

// All is zero or empty for a node of an earlier version.
struct Machine {
    std::string version;
    uint64_t uptime_ms = 0;
    uint64_t memory_bytes = 0, machine_memory_bytes = 0;
    uint64_t disk_bytes = 0, disk_free_bytes = 0;  // of the file system with the data
    uint64_t memory_bytes_max = 0, cache_bytes = 0, log_memory_bytes = 0, client_bytes = 0;
    uint64_t waiting_clients = 0;
    JSON_FIELDS(version, uptime_ms, memory_bytes, machine_memory_bytes, disk_bytes, disk_free_bytes,
                memory_bytes_max, cache_bytes, log_memory_bytes, client_bytes, waiting_clients)
};

// The node of the primary of each PostgreSQL server, or 0 if the server has none.
using Primaries = std::map<std::string, uint64_t>;

// Counted since the start of the node, so that several samplers do not disturb each other.
struct Counts {
    uint64_t clock_ms = 0;  // monotonic
    uint64_t errors = 0;
    uint64_t gap_ms = 0;      // of the last second only
    uint64_t generation = 0;  // of the catalogue
    Buckets latency{}, sync{};
    std::map<std::string, uint64_t> commands;  // for each keyspace of the catalogue
    std::set<std::string> features{};          // the keyspaces of features, such as @queues
    Protocols protocols{};                     // empty unless a viewer watches
    Machine machine{};
    std::optional<Primaries> primaries{};  // empty while the node's registry is not current
};

struct Member {
    std::string peer, redis, state, zone, region;
    bool connected = true;
};

struct Copy {
    uint64_t leader = 0, term = 0, wanted = 0, up = 0, commit = 0;
    uint64_t lag_entries = 0;  // of the slowest follower; only the leader knows it
    std::set<uint64_t> nodes;
    bool damaged = false;
    std::string mode = "cp";  // in the mode ap there is no leader and no term
    uint64_t unsynced_writes = 0, lag_percent = 0;
};

struct Report {
    uint64_t node = 0, incarnation = 0;
    std::string http;
    std::map<uint64_t, Member> members;
    std::map<std::string, Copy> copies;  // on this node, by keyspace
    Counts counts;
};
using Reports = std::map<uint64_t, Report>;  // by node

std::string encode_report(std::string_view status, std::string_view http, const Counts& counts);
// A field that is missing is zero or empty. Errors: it is no JSON, or names no node.
Result<Report> decode_report(const Bytes& text);

// The traffic of each protocol, as sums of the node's metrics.

// `doors` has the names of the open ports. No metric is registered by looking.
Protocols count_protocols(const Registry& registry, const std::set<std::string>& doors);

// Metrics of each keyspace, taken from the reports of this node.
// A metric cannot be unregistered, so 0 means "well", and a copy that is gone shows 0.
class HealthMetrics {
public:
    explicit HealthMetrics(Registry& registry) : registry_(registry) {}
    void observe(const Report& report);

private:
    struct Keyspace {
        Keyspace(Registry& registry, const std::string& labels);
        void observe(const Copy& copy, const Report& report);

        Gauge &leads, &leaderless, &missing, &damaged, &lag_entries, &unsynced, &async_lag;
        Counter& elections;
        Histogram& lag;
        uint64_t led_term = 0;
        struct Mark {
            uint64_t commit, clock_ms;
        };
        std::deque<Mark> marks;  // when the entries that a follower lacks were seen committed
    };

    Registry& registry_;
    std::map<std::string, Keyspace> keyspaces_;
};

}  // namespace asterias::dashboard
