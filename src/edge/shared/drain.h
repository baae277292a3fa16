// edge/shared/drain.h: lets a door or a worker that closes wait for its last work.
#pragma once

#include "edge/shared/context.h"
#include "port/sync.h"

namespace asterias::edge {

// Waits for at most drain_timeout. The gateway outlives the task.
inline port::Task<> drain_while(Context& gateway, std::function<bool()> has_work) {
    const Instant end = gateway.now() + gateway.options.drain_timeout;
    while (has_work() && gateway.now() < end)
        co_await port::sleep(gateway.shard, milliseconds(5));
}

}  // namespace asterias::edge
