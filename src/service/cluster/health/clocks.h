// service/cluster/health/clocks.h: whether this node's clock is right. Keys expire by the clock of
// the leader, so a leader whose clock is an hour off deletes them an hour early or late. The nodes
// ask each other for the time every ten seconds. A node whose clock is more than a second from the
// median hands its leadership over, and leads only where no replica with a right clock can. Pure.
#pragma once

#include <map>
#include <vector>

#include "base/ids.h"
#include "base/log.h"
#include "base/time.h"
#include "service/cluster/access.h"

namespace asterias::node {

inline constexpr Duration kClockOff = seconds(1);

struct Clocks {
    // Of this node, against the median; with two nodes, against the other.
    Duration ahead{};
    // More than half agree on what is right: so there are three, at least.
    bool known = false;
    std::vector<NodeId> right;  // other nodes; ascending
    // How far the lower and the upper median of all clocks are ahead of this node's clock. If there
    // are two clocks or more and at most one is wrong, the true time lies between them.
    Duration earliest{}, latest{};

    bool off() const { return ahead > kClockOff || ahead < -kClockOff; }
    // This node should not lead.
    bool wrong() const { return known && off(); }
};

// `ahead`: how far the clock of each other node that answered is ahead of this one's.
Clocks judge_clocks(const std::map<NodeId, Duration>& ahead);

// Compares the clock of this node with those of the others (clocks.h). Threading: shard 0.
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
