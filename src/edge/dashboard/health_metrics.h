// edge/dashboard/health_metrics.h: metrics of each keyspace, taken from the reports of this node.
// A metric cannot be unregistered, so 0 means "well", and a copy that is gone shows 0.
#pragma once

#include <deque>

#include "edge/dashboard/report.h"

namespace asterias::dashboard {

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
