#include "sim/world/node_operator.h"

#include <algorithm>

namespace asterias::sim {
namespace {

using catalogue::NodeState;
using Wish = NodeWish::What;

constexpr size_t kCopies = 3, kSystemCopies = 5;  // as docs/operate/scale.md promises
constexpr double kSometimes = 0.35;

}  // namespace

std::string missing_copies(const Cluster& cluster, const CatalogueView& catalogue,
                           const std::vector<uint32_t>& machines) {
    if (catalogue.nodes.size() != machines.size())
        return "the catalogue has " + std::to_string(catalogue.nodes.size()) + " nodes";
    const auto is_there = [&](const raft::Member& voter) {
        return std::ranges::any_of(machines,
                                   [&](uint32_t i) { return cluster.node_of(i) == voter.node; });
    };
    for (const GroupId group : catalogue.groups) {
        const raft::Membership m = cluster.committed(group);
        const bool large =
            (group == kSystemGroup || std::ranges::count(catalogue.of_rings, group) > 0) &&
            machines.size() >= kSystemCopies;
        if (m.joint() || m.voters.size() != (large ? kSystemCopies : kCopies) ||
            !std::ranges::all_of(m.voters, is_there))
            return "group " + to_string(group) + " has " + raft::describe(m);
    }
    return {};
}

NodeOperator::NodeOperator(Cluster& cluster, const std::vector<uint32_t>& doomed,
                           std::string_view roster)
    : cluster_(cluster), prng_(cluster.prng().split()), running_(cluster.founders()) {
    cluster.after_each_look([this] { look(); });
    if (roster == "disaster") {
        plan_disaster();
        return;
    }
    if (roster == "regions") {
        plan_regions();
        return;
    }
    const auto all = static_cast<uint32_t>(cluster.machines().size());
    if (roster == "growing") {
        rests_until_ = cluster.now() + milliseconds(prng_.between(0, 5000));
        plan_growth("nodes.all", kCopies, all);
        return;
    }
    const auto any = [&] { return static_cast<uint32_t>(prng_.below(all)); };
    const uint32_t drawn = any(), dies = doomed.empty() ? drawn : doomed.front();
    const auto drains = static_cast<uint32_t>((dies + prng_.between(1, all - 1)) % all);
    if (prng_.chance(0.5))
        for (uint32_t i = 0; i < all; ++i)
            at(i).zone = "z" + std::to_string(prng_.below(3));
    plan_growth("nodes.three", 1, kCopies);
    plan_growth("nodes.all", kCopies, all);
    if (prng_.chance(kSometimes)) plan_lost_disk(any());
    if (prng_.chance(kSometimes)) plan_move(any());
    if (prng_.chance(kSometimes)) plan_shards(any());
    if (prng_.chance(kSometimes)) plan_cancel(any());
    plan_drain(drains, prng_.chance(kSometimes) ? std::optional(dies) : std::nullopt);
    plan_death(dies);
}

// ------------------------------------------------------------------------------- the stages

void NodeOperator::plan_growth(std::string site, uint32_t from, uint32_t to) {
    const auto begin = [this, from, to] {
        for (uint32_t i = from; i < to; ++i) {
            start(i);
            running_.push_back(i);
        }
    };
    stages_.push_back({std::move(site), true, begin, [this] { return missing_copies(); }});
}

void NodeOperator::plan_lost_disk(uint32_t i) {
    const auto begin = [this, i] {
        cluster_.switch_off(i);
        cluster_.say("operator: " + at(i).name + " gets an empty disk, and --replace");
        at(i).image.assign(DiskImage());
        at(i).engines = EngineImages();
        at(i).founder = false;
        at(i).replace = cluster_.node_of(i);
        start(i);
    };
    const auto missing = [this, i] {
        return cluster_.ready({i}) ? missing_copies() : at(i).name + " has not got its place";
    };
    stages_.push_back({"nodes.disk_replaced", false, begin, missing});
}

void NodeOperator::plan_move(uint32_t i) {
    const auto begin = [this, i] {
        cluster_.switch_off(i);
        ++at(i).peer.port;
    };
    const auto missing = [this, i] {
        if (const auto* entry = entry_of(i); entry && entry->peer.port == at(i).peer.port)
            cluster_.switch_on(i);
        else
            order(Wish::Move, i);
        return cluster_.ready({i}) ? "" : at(i).name + " is not up at its new address";
    };
    stages_.push_back({"nodes.moved", false, begin, missing});
}

void NodeOperator::plan_shards(uint32_t i) {
    const auto begin = [this, i] {
        cluster_.switch_off(i);
        cluster_.world().set_shards(at(i).index, prng_.between(1, 4));
        cluster_.switch_on(i);
    };
    const auto missing = [this, i] {
        return cluster_.ready({i}) ? "" : at(i).name + " is not up: " + at(i).last_reason;
    };
    stages_.push_back({"nodes.shards_changed", false, begin, missing});
}

void NodeOperator::plan_cancel(uint32_t i) {
    const auto drains = [this, i] { return until_state(NodeState::Draining, Wish::Drain, i); };
    const auto stays = [this, i] { return until_state(NodeState::Active, Wish::Cancel, i); };
    stages_.push_back({"nodes.draining", false, {}, drains});
    stages_.push_back({"nodes.cancelled", false, {}, stays});
}

void NodeOperator::plan_drain(uint32_t i, std::optional<uint32_t> dies_meanwhile) {
    const auto begin = [this, i, dies_meanwhile] {
        going_ = {i};
        cluster_.allow_harm();
        if (dies_meanwhile) give_up(*dies_meanwhile);
    };
    // `asterias node remove` also drains.
    const auto drained = [this, i, dies_meanwhile, at_once = prng_.chance(0.5)] {
        // A ring changes only while all its next owners answer, so a dead one has to go, too.
        if (dies_meanwhile && !newest_.of_rings.empty()) {
            going_.insert(*dies_meanwhile);
            if (std::string missing =
                    until_state(NodeState::Leaving, Wish::Remove, *dies_meanwhile);
                !missing.empty())
                return missing;
        }
        std::string missing =
            at_once ? until_removed(i) : until_state(NodeState::Draining, Wish::Drain, i);
        return missing.empty() ? held_by(i) : missing;
    };
    const auto ended = [this, i]() -> std::string {
        if (std::string missing = until_removed(i); !missing.empty()) return missing;
        if (!at(i).last_reason.contains("was removed"))
            return at(i).name + " does not know that it was removed";
        give_up(i);
        return {};
    };
    stages_.push_back({"nodes.drained", true, begin, drained});
    stages_.push_back({"nodes.removed", true, {}, ended});
}

void NodeOperator::plan_death(uint32_t i) {
    stages_.push_back(
        {"nodes.dead_replaced", true, [this, i] { give_up(i); }, [this, i] { return held_by(i); }});
    stages_.push_back({"nodes.dead_removed", true, [this, i] { going_.insert(i); },
                       [this, i] { return until_removed(i); }});
}

// ------------------------------------------------------------------------------- the disaster

void NodeOperator::plan_disaster() {
    const auto survivor = static_cast<uint32_t>(prng_.below(kCopies));
    const auto first = static_cast<uint32_t>((survivor + prng_.between(1, 2)) % kCopies);
    const uint32_t second = 0 + 1 + 2 - survivor - first;
    plan_growth("nodes.three", 1, kCopies);
    plan_new_addresses();
    plan_first_loss(first, second, survivor);
    plan_recovery(first, second, survivor);
    plan_return(first, second);
    plan_growth("nodes.grown_back", kCopies, kCopies + 2);
}

void NodeOperator::plan_new_addresses() {
    const auto begin = [this] {
        for (const uint32_t i : running_) {
            cluster_.switch_off(i);
            ++at(i).peer.port;
        }
        const port::Address known = at(running_[prng_.below(running_.size())]).peer;
        for (const uint32_t i : running_) {
            at(i).join = known;
            cluster_.switch_on(i);
        }
    };
    const auto missing = [this] {
        for (const uint32_t i : running_)
            if (const auto* entry = entry_of(i); !entry || entry->peer.port != at(i).peer.port)
                return at(i).name + " is not listed at its new address";
        return missing_copies();
    };
    stages_.push_back({"nodes.readdressed", true, begin, missing});
}

// The log of `second` has the entries that the group committed without the survivor.
void NodeOperator::plan_first_loss(uint32_t first, uint32_t second, uint32_t survivor) {
    const auto missing = [this, second, survivor]() -> std::string {
        if (!cluster_.ready({second, survivor})) return "the two other nodes are not up";
        const auto held = cluster_.process(survivor)->replicas();
        std::string behind;
        for (const ReplicaView& other : cluster_.process(second)->replicas()) {
            LogIndex& end = to_reach_.try_emplace(other.group, other.last).first->second;
            end = std::min(end, other.last);
            const auto own = std::ranges::find(held, other.group, &ReplicaView::group);
            if (own == held.end() || std::min(own->commit, own->durable) < end)
                behind = at(survivor).name + " is behind in group " + to_string(other.group);
        }
        return behind;
    };
    stages_.push_back({"nodes.one_lost", true, [this, first] { give_up(first); }, missing});
}

void NodeOperator::plan_recovery(uint32_t first, uint32_t second, uint32_t survivor) {
    const auto begin = [this, first, second] {
        give_up(second);
        accused_ = {first, second};  // they are removed while they are members
    };
    const auto missing = [this, first, second, survivor]() -> std::string {
        if (std::ranges::all_of(newest_.groups, [this](GroupId group) {
                return cluster_.committed(group).voters.size() == 1;
            }))
            return {};
        if (cluster_.now() >= next_order_ && cluster_.ready({survivor})) {
            next_order_ = cluster_.now() + milliseconds(prng_.between(200, 3000));
            cluster_.process(survivor)->recover({cluster_.node_of(first), cluster_.node_of(second)},
                                                [&cluster = cluster_](const std::string& fate) {
                                                    cluster.say("operator: recover: " + fate);
                                                });
        }
        return at(survivor).name + " is not recovered";
    };
    stages_.push_back({"nodes.recovered", true, begin, missing});
}

// The two may elect leaders before they meet the survivor. No client reaches them.
void NodeOperator::plan_return(uint32_t first, uint32_t second) {
    const auto begin = [this, first, second] {
        for (const uint32_t i : {first, second}) {
            ++at(i).door.port;
            cluster_.switch_on(i);
        }
    };
    const auto missing = [this, first, second]() -> std::string {
        for (const uint32_t i : {first, second})
            if (!at(i).last_reason.contains("was given up")) return at(i).name + " is not refused";
        cluster_.switch_off(first);
        cluster_.switch_off(second);
        return {};
    };
    stages_.push_back({"nodes.old_refused", true, begin, missing});
}

// ------------------------------------------------------------------------------- looking

void NodeOperator::look() {
    for (const uint32_t i : running_)
        if (cluster_.ready({i}))
            if (auto known = cluster_.process(i)->catalogue();
                known.generation > newest_.generation)
                newest_ = std::move(known);
    look_at_removals();
    look_at_confinement();
    if (stages_.empty() || cluster_.now() < rests_until_) return;
    // An order that was repeated may arrive after the one that cancels it.
    for (uint32_t i = 0; !going_.empty() && i < cluster_.machines().size(); ++i)
        if (!going_.contains(i)) until_state(NodeState::Active, Wish::Cancel, i);
    Stage& stage = stages_.front();
    if (stage.begin) std::exchange(stage.begin, {})();
    missing_ = stage.missing();
    if (!missing_.empty()) return;
    cluster_.say("operator: reached " + stage.site);
    if (cluster_.faults_on()) {
        cluster_.world().faults().hit(stage.site);
        under_faults_ += stage.always;
    }
    stages_.pop_front();
    next_order_ = rests_until_ = cluster_.now() + milliseconds(prng_.between(0, 1500));
}

void NodeOperator::look_at_removals() {
    for (uint32_t i = 0; i < cluster_.machines().size(); ++i) {
        if (!cluster_.node_of(i) || entry_of(i)) continue;
        const std::string wrong = going_.contains(i) ? held_by(i) : "no such order was given";
        if (!wrong.empty() && accused_.insert(i).second)
            cluster_.breach(at(i).name + " was removed from the cluster, but " + wrong);
    }
}

std::string NodeOperator::waits_for() const {
    if (stages_.empty()) return missing_copies();
    return "the operator waits for " + stages_.front().site + ": " + missing_;
}

std::string NodeOperator::held_by(uint32_t i) const {
    for (const GroupId group : newest_.groups)
        if (const raft::Membership m = cluster_.committed(group); m.on(cluster_.node_of(i)))
            return "group " + to_string(group) + " has a member on " + at(i).name + ": " +
                   raft::describe(m);
    return {};
}

const catalogue::Member* NodeOperator::entry_of(uint32_t i) const {
    const auto it = std::ranges::find(newest_.nodes, cluster_.node_of(i), &catalogue::Member::node);
    return it == newest_.nodes.end() ? nullptr : &*it;
}

// ------------------------------------------------------------------------------- acting

void NodeOperator::start(uint32_t i) {
    std::vector<uint32_t> others = running_;
    std::erase(others, i);
    at(i).join = at(others[prng_.below(others.size())]).peer;
    cluster_.switch_on(i);
}

void NodeOperator::give_up(uint32_t i) {
    if (!std::erase(running_, i)) return;
    cluster_.say("operator: " + at(i).name + " is switched off for good");
    cluster_.switch_off(i);
}

void NodeOperator::order(Wish what, uint32_t i) {
    const uint32_t asked = running_[prng_.below(running_.size())];
    if (cluster_.now() < next_order_ || !cluster_.ready({asked})) return;
    next_order_ = cluster_.now() + milliseconds(prng_.between(500, 3000));
    static constexpr const char* kWhat[] = {"drain ", "remove ", "cancel ", "move "};
    const std::string text =
        "operator on " + at(asked).name + ": " + kWhat[static_cast<size_t>(what)] + at(i).name;
    cluster_.say(text);
    cluster_.process(asked)->change_node(
        {what, cluster_.node_of(i), at(i).peer},
        [&cluster = cluster_, text](const std::string& fate) { cluster.say(text + ": " + fate); });
}

std::string NodeOperator::until_state(NodeState state, Wish what, uint32_t i) {
    const catalogue::Member* entry = entry_of(i);
    if (!entry || entry->state == state) return {};
    order(what, i);
    return "the order about " + at(i).name + " was not taken";
}

std::string NodeOperator::until_removed(uint32_t i) {
    const std::string missing = until_state(NodeState::Leaving, Wish::Remove, i);
    return missing.empty() && entry_of(i) ? at(i).name + " is leaving; " + held_by(i) : missing;
}

}  // namespace asterias::sim
