// edge/dashboard/gap_probe.h: how long a client of this node has to wait. While it is asked, it
// reads from the keyspace `default` 20 times a second. A read needs a leader with a majority.
// Threading: one shard. It outlives the commands of the router.
#pragma once

#include <deque>
#include <optional>

#include "service/router/router.h"

namespace asterias::dashboard {

class GapProbe {
public:
    GapProbe(port::Shard& shard, router::Router& router) : shard_(shard), router_(router) {}

    // The longest wait that ended in the last second or still lasts. Reading goes on for a few
    // seconds after each call.
    Duration measure();
    void stop();

private:
    void read();
    void on_answer(bool served);

    port::Shard& shard_;
    router::Router& router_;
    Instant wanted_until_;
    std::optional<Instant> waiting_since_;
    std::deque<std::pair<Instant, Duration>> waits_;  // by their end
    port::TimerId timer_;
    bool running_ = false, stopped_ = false;
};

}  // namespace asterias::dashboard
