// edge/shared/drain.h: lets a closing door or worker wait for its remaining work.
#pragma once

#include "edge/shared/context.h"
#include "port/sync.h"

namespace asterias::edge {

// Waits while `has_work` is true, for at most drain_timeout. The gateway must outlive the task.
inline port::Task<> drain_while(Context& gateway, std::function<bool()> has_work) {
    const Instant end = gateway.now() + gateway.options.drain_timeout;
    while (has_work() && gateway.now() < end)
        co_await port::sleep(gateway.shard, milliseconds(5));
}

}  // namespace asterias::edge
