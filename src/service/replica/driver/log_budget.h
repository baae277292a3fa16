// service/replica/driver/log_budget.h: what the logs of all groups of a node may take together.
// Each log adds its size to gauges of the node at its ticks, and compares the sums with these.
#pragma once

#include <cstdint>

namespace asterias::replica {

struct LogBudget {
    // Payload in the journals. Above it, the logs that exceed an equal share are shortened.
    uint64_t disk_bytes = UINT64_MAX;
    // Payload in memory. Above it, applied entries are unloaded at once.
    uint64_t memory_bytes = UINT64_MAX;
    // Payload that a start would load and apply again. Above it, the engines are flushed.
    uint64_t unflushed_bytes = UINT64_MAX;
    // While the node has fewer entries, a log of keys may grow to the size of its group's data for
    // an absent peer. Each entry takes 24 bytes of memory.
    uint64_t entries = 0;
};

}  // namespace asterias::replica
