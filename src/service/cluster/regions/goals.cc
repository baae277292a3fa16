#include "service/cluster/regions/goals.h"

#include <algorithm>

#include "base/ascii.h"
#include "core/catalogue/applications.h"
#include "core/catalogue/nodes.h"
#include "core/catalogue/regions.h"
#include "core/catalogue/units.h"
#include "core/placement/fit.h"
#include "core/users/owners/parts.h"

namespace asterias::node {
namespace {

// A copy of a ring keeps the region that its node had when the copy was made.
std::string ring_shortfall(const catalogue::Catalogue& known, const placement::Group& group) {
    const catalogue::Keyspace* keyspace = known.of(group.id);
    if (!keyspace) return {};
    for (const catalogue::RingCopy& copy : keyspace->ring.copies) {
        const catalogue::Member* member = known.find(copy.node);
        if (!member) continue;
        const std::string node = "node " + to_string(copy.node);
        if (!placement::allows(group.goal, member->region, member->tags))
            return "it has a replica on " + node + ", which is not allowed";
        if (group.goal.survives == placement::Survival::Region &&
            catalogue::region_of_ring_zone(copy.zone) != member->region)
            return "its replica on " + node + " is older than that node's region";
    }
    return {};
}

// The replicas may lie well, while the mode or the nodes that stay cannot survive the loss.
std::string obstacle_to_survival(const catalogue::Catalogue& known, const placement::Group& group) {
    const catalogue::Keyspace* part = known.of(group.id);
    if (!part || group.goal.survives == placement::Survival::Unstated) return {};
    return obstacle_to(known, *known.find(part->owner_or_self()));
}

std::string advice_for(const ClusterView& seen, const placement::Group& group,
                       const BalanceOptions& options) {
    const placement::View& view = seen.view;
    if (!group.leader) return "Run asterias why, which names the nodes that are missing.";
    if (const std::string why = obstacle_to(*seen.catalogue, group.goal, group.wanted);
        !why.empty())
        return "The goal cannot be met, because " + why + ".";
    if (const std::string why = obstacle_to_survival(*seen.catalogue, group); !why.empty())
        return "The goal cannot be met, because " + why + ".";
    if (!options.repairs()) return "No replica moves until asterias config set balance on.";
    if (!ring_shortfall(*seen.catalogue, group).empty())
        return "A replica of the mode ap leaves a node that is not allowed by itself. To renew an "
               "old one, run asterias node drain for its node, and then asterias node cancel.";
    if (group.changing) return "Nothing to do: asterias node list shows the progress.";
    for (const placement::Node& node : view.nodes) {
        const bool is_needed =
            group.votes(node.id) || group.goal.home.empty() || node.region == group.goal.home;
        if (!node.active || !group.allows(node) || !is_needed) continue;
        const std::string name = "Node " + to_string(node.id);
        if (!node.up()) return name + " is down. The goal is restored when it is back.";
        if (group.room_on(node) <= group.bytes)
            return name + " has too little free space. Make room there, or add a node.";
        if (!node.may_lead && node.region == group.goal.home)
            return name + " cannot lead, because of its disk or its clock. Run asterias why.";
    }
    if (std::ranges::any_of(group.voters, &placement::Voter::witness) || group.pinned)
        return "Its replicas were placed by hand. Remove any witness, and run asterias keyspace "
               "set " +
               group.name + " --copies auto.";
    return "Nothing to do: the balancer moves its replicas and its leader next. After a transfer "
           "by hand, it leaves the leaders alone for 15 minutes. It also waits longer each time "
           "that they have left their home again.";
}

struct Verdict {
    uint64_t groups = 0, missing = 0;
    const placement::Group* example = nullptr;  // of those that miss the goal
    std::string why{};

    std::string what() const {
        const std::string others = missing == 1 ? ""
                                   : missing == 2
                                       ? ". So does one more group"
                                       : ". So do " + std::to_string(missing - 1) + " more groups";
        return example->name + " misses the goal " + options_of(example->goal) + ": " + why +
               others;
    }
};

// Without a leader, nothing is known of a group's replicas.
std::map<std::string, Verdict> verdicts_of(const ClusterView& seen, bool needs_leaders) {
    std::map<std::string, Verdict> verdicts;
    for (const placement::Group& group : seen.view.groups) {
        if (group.goal == placement::Goal()) continue;
        Verdict& verdict = verdicts[goal_name_of(*seen.catalogue, group.name)];
        ++verdict.groups;
        std::string why = ring_shortfall(*seen.catalogue, group);
        if (why.empty()) why = shortfall(seen.view, group);
        if (why.empty() && !obstacle_to_survival(*seen.catalogue, group).empty())
            why = "its mode or the active nodes rule that out";
        if (needs_leaders && !group.leader) why = "it has no leader";
        if (why.empty() || ++verdict.missing > 1) continue;
        verdict.example = &group;
        verdict.why = std::move(why);
    }
    return verdicts;
}

std::vector<admin::Placement::Region> regions_in(const placement::View& view) {
    std::map<std::string, admin::Placement::Region> by_name;
    for (const placement::Node& node : view.nodes) {
        admin::Placement::Region& region = by_name[node.region];
        region.name = node.region;
        region.nodes.push_back(node.id.value);
        if (!node.up()) region.down.push_back(node.id.value);
        for (const placement::Group& group : view.groups) {
            region.copies += group.votes(node.id);
            region.leads += group.leader == node.id;
        }
    }
    std::vector<admin::Placement::Region> regions;
    regions.reserve(by_name.size());
    for (auto& [name, region] : by_name)
        regions.push_back(std::move(region));
    return regions;
}

users::Table users_in(const catalogue::Catalogue& known) {
    return users::decode_table(known.section(catalogue::Section::Users)).value_or(users::Table());
}

// Returns the names of the goals that applications miss, with the reasons.
std::map<std::string, std::string> shortfalls_of_applications(const catalogue::Catalogue& known) {
    std::map<std::string, std::string> shortfalls;
    const auto first = known.goals.lower_bound(std::string(catalogue::kApplicationStem));
    if (first == known.goals.end() || catalogue::application_in_goal(first->first).empty())
        return shortfalls;
    const users::Table table = users_in(known);
    for (const auto& [goal_name, goal] : known.goals) {
        const std::string name(catalogue::application_in_goal(goal_name));
        if (name.empty() || !table.users.contains(name)) continue;
        const users::Application& own = table.users.at(name).application;
        if (own.database != 0 && !catalogue::find_application(known, block_of(own.database)))
            shortfalls[goal_name] = "the application " + name +
                                    " was created without a goal, so its data lies in groups that "
                                    "all applications share";
        else if (const auto shared = users::unconfined_claims(own);
                 goal.confines() && !shared.empty())
            shortfalls[goal_name] = "the application " + name + " owns " + shared.front() +
                                    ", whose data lies in groups that all applications share";
    }
    return shortfalls;
}

}  // namespace

bool has_application(const catalogue::Catalogue& known, std::string_view name) {
    const users::Table table = users_in(known);
    return table.users.contains(std::string(name)) &&
           table.users.at(std::string(name)).application.database != 0;
}

std::string shortfall_of_application(const catalogue::Catalogue& known,
                                     const std::string& goal_name) {
    return shortfalls_of_applications(known)[goal_name];
}

std::string advice_for_application(const catalogue::Catalogue& known, std::string_view goal_name) {
    const std::string name(catalogue::application_in_goal(goal_name));
    if (catalogue::find_application(known, name))
        return "Move that data to the application's own names, and run asterias app set " + name +
               " --names none";
    return "Only asterias restore --app " + name +
           " can move it. Follow the steps in docs/operate/regions.md, Applications";
}

admin::Placement placement_of(const ClusterView& seen, const BalanceOptions& options) {
    admin::Placement all{.regions = regions_in(seen.view)};
    for (const auto& [ends, micros] : seen.view.round_trips_us)
        all.round_trips.push_back({ends.first, ends.second, micros});
    auto verdicts = verdicts_of(seen, true);
    const auto shortfalls = shortfalls_of_applications(*seen.catalogue);
    auto goals = seen.catalogue->goals;
    if (verdicts.contains("system")) goals["system"] = goal_of(*seen.catalogue, "system");
    for (const auto& [name, goal] : goals) {
        const Verdict& verdict = verdicts[name];
        auto& row = all.goals.emplace_back(name, goal.home, std::string(word_of(goal.survives)),
                                           goal.regions, goal.tags, verdict.groups, std::nullopt);
        row.second_home = goal.second_home;
        row.has_room = nodes_for(*seen.catalogue, goal) >=
                       std::min(catalogue::kUsualCopies, active_nodes(*seen.catalogue));
        if (verdict.groups > 0) row.met = !verdict.example;
        if (const auto missed = shortfalls.find(name); missed != shortfalls.end()) {
            row.met = false;
            row.what = missed->second;
            row.next = advice_for_application(*seen.catalogue, name) + ".";
        }
        if (!verdict.example) continue;
        row.what = verdict.what();
        row.next = advice_for(seen, *verdict.example, options);
    }
    return all;
}

std::vector<Finding> findings_of_goals(const ClusterView& seen, const BalanceOptions& options) {
    std::vector<Finding> found;
    for (const auto& [name, verdict] : verdicts_of(seen, false))
        if (const placement::Group* group = verdict.example)
            found.push_back({FindingCode::PlacementUnmet, group->leader, group->id, group->name,
                             verdict.what(), advice_for(seen, *group, options)});
    for (const auto& [name, why] : shortfalls_of_applications(*seen.catalogue))
        found.push_back({FindingCode::PlacementUnmet,
                         {},
                         {},
                         name,
                         why,
                         advice_for_application(*seen.catalogue, name) + "."});
    return found;
}

std::vector<admin::RegionCost> costs_of(const ClusterView& seen, std::string_view keyspace) {
    const catalogue::Catalogue& known = *seen.catalogue;
    const catalogue::Keyspace* own = known.find(keyspace);
    std::vector<admin::RegionCost> costs;
    for (const admin::Placement::Region& region : regions_in(seen.view))
        if (!region.name.empty()) costs.push_back({region.name});
    if (!own || own->ring.owners || costs.size() < 2) return {};
    const dial::Mode mode = known.settings_of(own->id).mode;
    for (const placement::Group& group : seen.view.groups) {
        const catalogue::Keyspace* part = known.of(group.id);
        if (!part || !part->holds() ||
            (part != own && part->owner != own->id && catalogue::unit_of(part->name) != keyspace))
            continue;
        if (!group.leader) return {};
        for (admin::RegionCost& cost : costs) {
            const placement::Distances way = distances_of(seen.view, group, cost.region);
            const uint64_t commit = acknowledges_alone(mode)   ? 0
                                    : mode == dial::Mode::Sync ? way.all_us
                                                               : way.majority_us;
            const uint64_t read = way.leader_us + way.majority_us;
            cost.write_micros = std::max(cost.write_micros, way.leader_us + commit);
            cost.read_micros = std::max(cost.read_micros, read);
            cost.bounded_read_micros =
                std::max(cost.bounded_read_micros, way.has_replica ? 0 : read);
        }
    }
    return costs;
}

std::vector<Finding> findings_of_zone(const catalogue::Catalogue& known, NodeId self) {
    const auto plain = [](std::string_view zone) {
        std::string name = lower_case(zone);
        std::ranges::replace_if(name, [](char c) { return c == '_' || c == '.'; }, '-');
        return name;
    };
    const catalogue::Member* const own = known.find(self);
    if (!own) return {};
    for (const catalogue::Member& other : known.nodes) {
        if (other.node >= self || !other.active() || other.region != own->region) continue;
        if (other.zone == own->zone || plain(other.zone) != plain(own->zone)) continue;
        return {{FindingCode::ZonesAlike,
                 self,
                 {},
                 "",
                 "the zones " + other.zone + " and " + own->zone +
                     " count as two zones that fail independently",
                 "If they are one zone, restart its nodes with the same --zone, one by one. "
                 "Otherwise, give them names that differ more."}};
    }
    return {};
}

}  // namespace asterias::node
