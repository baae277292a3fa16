// The stages of `roster=regions` (node_operator.h).
#include "core/catalogue/regions.h"

#include <algorithm>

#include "service/cluster/services.h"
#include "service/node/node.h"
#include "sim/world/node_operator.h"

namespace asterias::sim {
namespace {

constexpr const char *kHomeRegion = "r0", *kConfinedRegion = "r1", *kConfinedKeyspace = "a";

// `node` outlives the task.
port::Task<> store_goals(node::Node& node) {
    const node::ClusterAccess::Change change =
        [](const catalogue::Catalogue& known) -> Result<catalogue::Catalogue> {
        const auto next =
            TRY(with_goal(known, catalogue::kAllKeys,
                          {.home = kHomeRegion, .survives = placement::Survival::Region}));
        return with_goal(next, kConfinedKeyspace, {.regions = {kConfinedRegion}});
    };
    std::ignore = co_await node.cluster().access().change_catalogue(change);
}

}  // namespace

void NodeOperator::plan_regions() {
    plan_growth("nodes.all", static_cast<uint32_t>(running_.size()),
                static_cast<uint32_t>(cluster_.machines().size()));
    const auto met = [this] { return missed_goal(); };
    const auto ordered = [this]() -> std::string {
        const uint32_t asked = running_[prng_.below(running_.size())];
        if (!cluster_.ready({asked})) return at(asked).name + " is not up";
        const auto known = cluster_.process(asked)->whole_catalogue();
        if (!known->goals.empty()) {
            confined_ = known->find(kConfinedKeyspace)->group();
            return {};
        }
        if (cluster_.now() >= next_order_) {
            next_order_ = cluster_.now() + seconds(1);
            cluster_.process(asked)->use_node(store_goals);
        }
        return "the goals are not stored";
    };
    stages_.push_back({"regions.ordered", false, {}, ordered});
    stages_.push_back({"regions.placed", true, {}, met});

    const auto lose_home = [this] {
        is_confined_ = true;
        for (const uint32_t i : std::vector(running_))
            if (at(i).region == kHomeRegion) give_up(i);
    };
    const auto rebuilt = [this]() -> std::string {
        for (uint32_t i = 0; i < cluster_.machines().size(); ++i)
            if (at(i).region == kHomeRegion)
                if (std::string held = held_by(i); !held.empty()) return held;
        return {};
    };
    stages_.push_back({"regions.home_lost", true, lose_home, rebuilt});
    const auto start_all = [this] {
        running_.clear();
        for (uint32_t i = 0; i < cluster_.machines().size(); ++i) {
            cluster_.switch_on(i);
            running_.push_back(i);
        }
    };
    stages_.push_back({"regions.home_back", true, start_all, met});

    const auto victim = std::make_shared<uint32_t>();
    const auto lose_node = [this, victim] {
        for (const uint32_t i : running_)
            if (cluster_.committed(confined_).on(cluster_.node_of(i))) *victim = i;
        give_up(*victim);
    };
    stages_.push_back(
        {"regions.repaired", true, lose_node, [this, victim] { return held_by(*victim); }});
    stages_.push_back({"regions.all_back", true, start_all, met});
}

// The regions are those of the machines, and not those of the catalogue.
std::string NodeOperator::missed_goal() const {
    for (const GroupId group : newest_.groups) {
        const raft::Membership members = cluster_.committed(group);
        std::map<std::string, size_t> voters;
        bool leads_at_home = false;
        for (const uint32_t i : running_) {
            voters[at(i).region] +=
                std::ranges::count(members.voters, cluster_.node_of(i), &raft::Member::node);
            if (at(i).region == kHomeRegion && cluster_.ready({i}))
                for (const ReplicaView& replica : cluster_.process(i)->replicas())
                    leads_at_home |= replica.group == group && replica.leads;
        }
        const size_t most = std::ranges::max(voters | std::views::values);
        const bool is_met = group == confined_ ? voters[kConfinedRegion] == members.voters.size()
                                               : leads_at_home && 2 * most < members.voters.size();
        if (!is_met || members.joint() || members.promote)
            return "group " + to_string(group) + " misses its goal: " + raft::describe(members);
    }
    return missing_copies();
}

void NodeOperator::look_at_confinement() {
    if (!is_confined_) return;
    const raft::Membership members = cluster_.committed(confined_);
    for (uint32_t i = 0; i < cluster_.machines().size(); ++i)
        if (at(i).region != kConfinedRegion && members.on(cluster_.node_of(i)) &&
            accused_.insert(i).second)
            cluster_.breach("the confined keyspace has a member on " + at(i).name + ", in " +
                            at(i).region);
}

}  // namespace asterias::sim
