#include "service/cluster/health/catch_up.h"

#include <algorithm>

namespace asterias::node {
namespace {

// It exceeds the usual time between two probes.
constexpr Duration kEarlierLookCounts = seconds(15);

// Returns the leader of each group, or else the replica that knows the highest commit.
std::map<GroupId, const recovery::Copy*> furthest_in(
    const std::vector<recovery::Holdings>& reports) {
    std::map<GroupId, const recovery::Copy*> furthest;
    const auto rank = [](const recovery::Copy& copy) {
        return std::tuple(copy.leads, copy.commit);
    };
    for (const recovery::Holdings& report : reports)
        for (const recovery::Copy& copy : report.copies)
            if (auto& best = furthest[copy.group]; !best || rank(copy) > rank(*best)) best = &copy;
    return furthest;
}

std::string lack_of(const replica::Status* own, const recovery::Copy& furthest, LogIndex wanted) {
    if (!own || !furthest.membership.votes(own->self))
        return furthest.leads ? "is not built yet" : "";
    if (own->stopped) return furthest.leads ? "is stopped: " + own->stopped_why : "";
    const LogIndex reached =
        furthest.leads || own->raft.leader ? own->raft.applied : own->raft.last;
    if (reached >= wanted) return "";
    return "is at entry " + to_string(reached) + " of " + to_string(furthest.commit);
}

}  // namespace

std::vector<std::string> CatchUp::look(const Scene& scene,
                                       const std::vector<recovery::Holdings>& reports,
                                       Instant now) {
    auto earlier = std::exchange(commits_, {});
    if (now - std::exchange(looked_at_, now) > kEarlierLookCounts) earlier.clear();
    std::vector<std::string> behind;
    is_complete_ = true;
    for (const auto& [group, furthest] : furthest_in(reports)) {
        if (caught_up_.contains(group) || scene.catalogue.has_removed(group) ||
            std::ranges::count(furthest->membership.voters, scene.identity.node,
                               &raft::Member::node) == 0)
            continue;
        if (furthest->leads) commits_[group] = furthest->commit;
        const LogIndex wanted = earlier.try_emplace(group, furthest->commit).first->second;
        const std::string lack = lack_of(status_of(scene.shards, group), *furthest, wanted);
        if (!lack.empty())
            behind.push_back("the replica of " + keyspace_name(scene.catalogue, group) + " " +
                             lack);
        if (lack.empty() && furthest->leads)
            caught_up_.insert(group);
        else
            is_complete_ = false;
    }
    return behind;
}

}  // namespace asterias::node
