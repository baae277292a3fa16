// edge/proxy/deadline.h: a timer that is cheap to move to a later time, as each request does.
// Threading: one shard.
#pragma once

#include <functional>

#include "edge/shared/lifetime.h"

namespace asterias::edge_proxy {

class Deadline {
public:
    Deadline(port::Shard& shard, std::function<void()> ring)
        : clock_(shard.clock()), timer_(shard), ring_(std::move(ring)) {}

    void set(Instant when) {
        due_ = when;
        if (!timer_.running() || when < armed_) arm();
    }
    void clear() { due_ = Instant::max(); }

private:
    void arm() {
        armed_ = due_;
        timer_.start(std::max(due_ - clock_.now(), Duration()), [this] {
            if (due_ <= clock_.now()) return ring_();
            if (due_ != Instant::max()) arm();
        });
    }

    const port::Clock& clock_;
    edge::Timer timer_;
    const std::function<void()> ring_;
    Instant due_ = Instant::max(), armed_{};
};

}  // namespace asterias::edge_proxy
