// service/cluster/regions/returns.h: decides when leaders may return to a node of their home.
// 1. A node takes no leader until it has been up for kSteadyAfter.
// 2. A return fails if the leader does not arrive, or leaves that region again within kKept. The
//    node then waits for kFirstWait, and twice as long after each further failure, up to kWaitMax.
// 3. A node's failures are forgotten kKept after the end of its last wait.
// 4. The leader of the system group runs the balancer, which alone has this memory. So it returns
//    only when the other leaders have stayed for as long as they had to wait.
// Threading: a pure state machine with one owner.
#pragma once

#include <map>

#include "base/time.h"
#include "core/placement/placement.h"
#include "wire/admin/findings.h"

namespace asterias::node {

class Returns {
public:
    static constexpr Duration kSteadyAfter = seconds(3), kFirstWait = seconds(5);
    static constexpr Duration kWaitMax = seconds(600), kKept = seconds(300);

    // The balancer has asked the leader of `group` to hand over to `node`, because of its goal.
    void note_order(GroupId group, NodeId node, Instant now) { orders_[group] = {node, now}; }
    // An operator has moved a leader, so no departure counts against a node.
    void forget_orders() { orders_.clear(); }
    // Judges the earlier returns by this view. Sets Node::is_steady, and clears Group::may_return.
    void pace(placement::View& view, Instant now);
    // Reports each node that waits after its second failure, or a later one.
    std::vector<admin::Finding> findings(Instant now) const;

private:
    struct Order {
        NodeId node;
        Instant at;
    };
    struct Failures {
        unsigned count = 0;
        Duration wait{};
        Instant until;
    };
    void judge_orders(const placement::View& view, Instant now);

    std::map<GroupId, Order> orders_;
    std::map<NodeId, Failures> failures_;
    std::map<NodeId, Instant> missed_at_;  // the last view in which the node did not answer
};

}  // namespace asterias::node
