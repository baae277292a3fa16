// service/queue/survey.h: the figures of a queue, and the findings that follow from them. Pure.
#pragma once

#include "wire/admin/findings.h"

namespace asterias::node {

// A row of QUEUE.LIST.
struct QueueFigures {
    std::string name;
    uint64_t ready = 0, delayed = 0, unacked = 0, bytes = 0, oldest_ms = 0, consumers = 0;
    uint64_t put = 0, acked = 0, dead = 0, dropped = 0;
    uint64_t full = 0, has_dead_letters = 0, unrouted = 0, is_delay = 0;
};

// The findings name neither a node nor a keyspace, and there is at most one of each kind.
std::vector<admin::Finding> judge_queues(const std::vector<QueueFigures>& queues);

}  // namespace asterias::node
