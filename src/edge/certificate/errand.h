// edge/certificate/errand.h: the waits of one task, which its owner can end at any time.
// Threading: one shard.
#pragma once

#include <functional>

#include "edge/shared/lifetime.h"
#include "port/sync.h"

namespace asterias::edge_certificate {

class StoppableWaits {
public:
    explicit StoppableWaits(port::Shard& home) : shard(home), changed_(home) {}

    // Waits until `is_done` returns true, which it checks after each wake(). Returns false if the
    // time has passed first, or if the task is stopped.
    port::Task<bool> wait(Duration most, std::function<bool()> is_done = {}) {
        edge::Timer timer(shard);
        timer.start(most, [this] { wake(); });
        while (!is_stopped_) {
            if (is_done && is_done()) co_return true;
            if (!timer.running()) break;
            co_await changed_.wait();
        }
        co_return false;
    }
    void wake() { changed_.notify(); }
    void stop() {
        is_stopped_ = true;
        wake();
        if (on_stop) on_stop();
    }
    bool is_stopped() const { return is_stopped_; }

    port::Shard& shard;
    std::function<void()> on_stop;  // set while the task waits elsewhere than in wait()

private:
    port::Signal changed_;
    bool is_stopped_ = false;
};

}  // namespace asterias::edge_certificate
