// edge/shared/unread_budget.h: the unread output that a door may hold on one shard. It follows
// replies-bytes-max, and so the node's memory (docs/operate/memory.md). Pure.
#pragma once

#include <algorithm>

#include "edge/shared/options.h"

namespace asterias::edge {

inline size_t unread_budget(const Options& options, size_t limit_of_door) {
    constexpr size_t kLeast = size_t{32} * 1024 * 1024;  // the largest message
    return std::clamp(options.replies_bytes_max, kLeast, limit_of_door);
}

}  // namespace asterias::edge
