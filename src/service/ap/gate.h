// service/ap/gate.h: lets so many tasks in at a time, in the order of their arrival.
// Threading: one shard.
#pragma once

#include <deque>
#include <memory>

#include "port/sync.h"

namespace asterias::ap {

class Gate {
public:
    Gate(port::Shard& shard, size_t places) : shard_(shard), free_(places) {}

    // True if the caller has a place. Otherwise it has to await wait().
    bool try_enter() { return free_ > 0 && free_-- > 0; }
    port::Task<> wait() {
        const auto turn = waiting_.emplace_back(std::make_shared<port::Signal>(shard_));
        co_await turn->wait();
    }
    void leave() {
        if (waiting_.empty()) return void(++free_);
        waiting_.front()->notify();
        waiting_.pop_front();
    }

private:
    port::Shard& shard_;
    size_t free_;
    std::deque<std::shared_ptr<port::Signal>> waiting_;
};

}  // namespace asterias::ap
