// runtime/epoll/load_meter.h: how busy an event loop was lately, which means in the current window
// of time and in the one before it. Pure.
#pragma once

#include <algorithm>
#include <utility>

#include "port/shard.h"

namespace asterias::runtime {

class LoadMeter {
public:
    static constexpr Duration kWindow = seconds(2);

    explicit LoadMeter(Instant now) : previous_{.begin = now - kWindow}, current_{.begin = now} {}

    // A turn ends at `now`, and has worked for so long.
    void record(Instant now, Duration work) {
        roll(now - work);
        current_.work += work;
        current_.longest = std::max(current_.longest, work);
        last_end_ = now;
    }

    port::LoopLoad load(Instant now) const {
        if (now - last_end_ > kWindow) return {};
        const Duration span = std::max(now - previous_.begin, kWindow);
        return {.busy_percent = static_cast<int>(100 * (previous_.work + current_.work) / span),
                .longest_turn = std::max(previous_.longest, current_.longest)};
    }

private:
    struct Window {
        Instant begin;
        Duration work{}, longest{};
    };

    void roll(Instant now) {
        if (now - current_.begin < kWindow) return;
        previous_ = std::exchange(current_, {.begin = now});
        if (now - last_end_ > kWindow) previous_ = {.begin = now - kWindow};
    }

    Window previous_, current_;
    Instant last_end_;
};

}  // namespace asterias::runtime
