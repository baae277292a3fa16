// edge/shared/awake_timer.h: a timer that does not count the time in which its node stands still
// (base/awake.h). Threading: one shard.
#pragma once

#include <algorithm>

#include "base/awake.h"
#include "edge/shared/lifetime.h"

namespace asterias::edge {

class AwakeTimer {
public:
    explicit AwakeTimer(port::Shard& shard) : shard_(shard), timer_(shard) {
        clock_.set_interval(kStep);
    }

    // While the timer does not run, this time may stand still, too.
    Instant now() { return clock_.look(shard_.clock().now()); }
    // `end` is an instant of now(). The call may destroy the timer.
    template <typename Call>
    void start(Instant end, Call call) {
        timer_.start(std::clamp(end - now(), Duration::zero(), kStep),
                     [this, end, call] { now() >= end ? call() : start(end, call); });
    }
    void cancel() { timer_.cancel(); }

private:
    static constexpr Duration kStep = milliseconds(500);

    port::Shard& shard_;
    AwakeClock clock_;
    Timer timer_;
};

}  // namespace asterias::edge
