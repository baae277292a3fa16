// service/node/shard/tick_plan.h: which replicas of a shard get the next tick. A replica that rests
// costs nothing until its rest ends, so a tick follows the groups in use, not all groups.
// Threading: none.
#pragma once

#include <deque>
#include <set>

#include "base/ids.h"
#include "base/time.h"

namespace asterias::node {

class TickPlan {
public:
    static constexpr Duration kRest = seconds(1);

    const std::set<GroupId>& awake() const { return awake_; }
    void rouse(GroupId group) { awake_.insert(group); }
    // For kRest at most.
    void rest(GroupId group, Instant now) {
        awake_.erase(group);
        if (queued_.insert(group).second) queue_.emplace_back(now + kRest, group);
    }
    // For a replica that is gone. Its rest may still end once.
    void forget(GroupId group) { awake_.erase(group); }
    void end_rests(Instant now) {
        for (; !queue_.empty() && queue_.front().first <= now; queue_.pop_front()) {
            queued_.erase(queue_.front().second);
            awake_.insert(queue_.front().second);
        }
    }

private:
    std::set<GroupId> awake_, queued_;
    std::deque<std::pair<Instant, GroupId>> queue_;  // ascending in time
};

}  // namespace asterias::node
