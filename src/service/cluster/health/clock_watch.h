// service/cluster/health/clock_watch.h: compares the clock of this node with those of the others
// (clocks.h). Threading: shard 0.
#pragma once

#include "service/cluster/access.h"
#include "service/cluster/health/clocks.h"

namespace asterias::node {

class ClockWatch {
public:
    ClockWatch(ClusterAccess& access, Log log) : access_(access), log_(log) {}

    // Until the node closes.
    port::Task<> run();
    const Clocks& clocks() const { return clocks_; }
    // The call `clock`.
    Bytes answer() const;

private:
    // Returns how far the clock of that node is ahead of one that showed `own` at the instant `at`.
    // So the answer is right even if this node's wall clock has jumped since.
    port::Task<std::optional<Duration>> ask(catalogue::Member member, WallTime own, Instant at);
    void take(Clocks clocks);
    void share_time(WallTime own, Instant at);

    ClusterAccess& access_;
    Log log_;
    Clocks clocks_;
};

}  // namespace asterias::node
