// edge/amqp/pacer.h: decides when the large commands of one door leave for one group of queues. The
// leader evaluates commands in the order of their arrival, so a quiet channel waits for all that
// busy channels have sent before. The pacer keeps that backlog at the door, where it can be passed.
// 1. The commands in flight cost at most a window, plus one command. The window shrinks while their
//    round trips exceed twice the shortest one by kDelayAllowed, and otherwise grows on demand. So
//    it covers slow links and slow disks, but no long queue at the leader.
// 2. Waiting commands leave in the order in which they would end if all were served at once (fair
//    queueing). Each channel gets an equal share, and a cheap command passes costly ones without
//    starving them.
// Threading: one shard.
#pragma once

#include <functional>
#include <map>

#include "base/ids.h"
#include "base/time.h"

namespace asterias::edge_amqp {

class Pacer {
public:
    // The unit of a cost is one small message. A command counts as at most kCostMost.
    static constexpr size_t kCostMost = 256, kWindowLeast = 2 * kCostMost;
    static constexpr Duration kDelayAllowed = milliseconds(10);

    // Calls `depart` when the command may leave, which may be at once.
    void submit(size_t cost, std::move_only_function<void()> depart);
    // Must be called once for each command that has left.
    void on_answer(size_t cost, Duration round_trip);
    // For every write that a leader has answered, also if it was not paced.
    void note_round_trip(NodeId leader, Duration round_trip);
    void drop_waiting() { waiting_.clear(); }

private:
    static constexpr uint64_t kTicksOfCost = 1 << 16;  // the resolution of the virtual time

    struct Waiting {
        size_t cost;
        std::move_only_function<void()> depart;
    };
    void release();

    std::multimap<uint64_t, Waiting> waiting_;  // by their virtual time of finish
    uint64_t virtual_time_ = 0;
    size_t window_ = kWindowLeast, in_flight_ = 0;
    NodeId leader_;
    Duration shortest_{};  // of the round trips to `leader_`
};

}  // namespace asterias::edge_amqp
