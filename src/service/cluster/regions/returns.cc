#include "service/cluster/regions/returns.h"

#include <algorithm>
#include <set>

#include "core/placement/fit.h"

namespace asterias::node {

void Returns::judge_orders(const placement::View& view, Instant now) {
    std::erase_if(orders_, [now](const auto& one) { return now - one.second.at >= kKept; });
    std::set<NodeId> failed;
    for (const placement::Group& group : view.groups) {
        const auto order = orders_.find(group.id);
        if (order == orders_.end() || now - order->second.at < kSteadyAfter) continue;
        const placement::Node *node = view.find(order->second.node),
                              *leader = view.find(group.leader);
        if (!node || !leader || !node->active || !group.votes(node->id)) continue;
        if (rank_for_leader(group.goal, leader->region) > rank_for_leader(group.goal, node->region))
            failed.insert(node->id);
    }
    // One fault of a node makes all its leaders leave, and counts once.
    std::erase_if(orders_, [&](const auto& one) { return failed.contains(one.second.node); });
    for (const NodeId node : failed) {
        Failures& own = failures_[node];
        own.wait = own.count++ == 0 ? kFirstWait : std::min(2 * own.wait, kWaitMax);
        own.until = now + own.wait;
    }
}

void Returns::pace(placement::View& view, Instant now) {
    judge_orders(view, now);
    std::erase_if(failures_, [now](const auto& one) { return now >= one.second.until + kKept; });
    std::erase_if(missed_at_, [now](const auto& one) { return now >= one.second + kSteadyAfter; });
    for (placement::Node& node : view.nodes) {
        if (!node.up()) missed_at_[node.id] = now;
        const auto failed = failures_.find(node.id);
        node.is_steady = !missed_at_.contains(node.id) &&
                         (failed == failures_.end() || now >= failed->second.until);
    }
    const bool is_on_trial = std::ranges::any_of(
        failures_, [now](const auto& one) { return now < one.second.until + one.second.wait; });
    for (placement::Group& group : view.groups) {
        const auto order = orders_.find(group.id);
        const bool is_on_its_way = order != orders_.end() && now - order->second.at < kSteadyAfter;
        if (is_on_its_way || (group.id == kSystemGroup && is_on_trial)) group.may_return = false;
    }
}

std::vector<admin::Finding> Returns::findings(Instant now) const {
    std::vector<admin::Finding> found;
    for (const auto& [node, failed] : failures_)
        if (failed.count >= 2 && now < failed.until)
            found.push_back(
                {admin::FindingCode::HomeUnsteady,
                 node,
                 {},
                 "",
                 "leaders were sent back to this node " + std::to_string(failed.count) +
                     " times, and did not stay. Other nodes lead until the next attempt, in " +
                     std::to_string((failed.until - now) / seconds(1) + 1) + " s",
                 "Check the network, the disk and the log of this node. To choose the region that "
                 "leads meanwhile, add --second-home to the goal (asterias placement set)."});
    return found;
}

}  // namespace asterias::node
