// service/cluster/health/queues.h: what operators see of the queues: findings, and a page for
// Prometheus. Nothing here creates their keyspace. Threading: shard 0; `access` outlives each task.
#pragma once

#include "service/cluster/access.h"
#include "wire/admin/findings.h"

namespace asterias::node {

inline constexpr size_t kQueuesSurveyedMax = 20'000;  // queue-survey-max

// A row of QUEUE.LIST.
struct QueueFigures {
    std::string name;
    uint64_t ready = 0, delayed = 0, unacked = 0, bytes = 0, oldest_ms = 0, consumers = 0;
    uint64_t put = 0, acked = 0, dead = 0, dropped = 0;
    uint64_t full = 0, has_dead_letters = 0, unrouted = 0;
};

// The queues whose names begin with `prefix`, but at most one more than kQueuesSurveyedMax.
// Errors: Unavailable, Closed.
port::Task<Result<std::vector<QueueFigures>>> survey_queues(ClusterAccess& access,
                                                            std::string prefix);

// Pure. The findings name neither a node nor a keyspace, and there is at most one of each kind.
std::vector<admin::Finding> judge_queues(const std::vector<QueueFigures>& queues);
// Pure. The text format of Prometheus.
std::string metrics_of_queues(const std::vector<QueueFigures>& queues);
// Pure. Any name as the value of a label, with its quotes.
std::string label_of(std::string_view name);

// The dashboard asks for the findings every second. They are kept for a time that grows with the
// number of queues, so the surveys take a small and constant share of the leader.
class QueueTroubles {
public:
    port::Task<std::vector<admin::Finding>> find(ClusterAccess& access);

private:
    std::vector<admin::Finding> found_;
    Instant due_{};
};

}  // namespace asterias::node
