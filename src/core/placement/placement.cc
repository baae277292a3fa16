#include "core/placement/placement.h"

#include <algorithm>
#include <cmath>
#include <map>

#include "base/mutant.h"
#include "core/placement/fit.h"

namespace asterias::placement {
namespace {

using Kind = Move::Kind;

// Below these, the size and the load of a group hardly count.
constexpr double kBytesLeast = 64 * 1024 * 1024, kLoadLeast = 1000;
// A move evens two nodes out if they differ by more than its weight. The margin keeps estimates
// that waver from moving a copy to and fro.
constexpr double kMargin = 1.25;
constexpr uint64_t kJitterMicros = 5000;

// The parts of a weight are evened out each by itself, so that empty groups do not make up for
// full ones.
struct Weight {
    double work = 0, data = 0;
    double length() const { return std::sqrt(work * work + data * data); }
    // Returns how much of this weight lies in the direction of `other`.
    double along(Weight other) const {
        return other.data == 0 ? work : (work * other.work + data * other.data) / other.length();
    }
};

// A replica of keys needs room for its data, and as much again for a snapshot. The groups of a pool
// are too large for that, and get a margin for their growth.
uint64_t room_for(const Group& g) { return g.bytes + (g.pool ? g.bytes / 8 : g.bytes); }

// The sums of the weights of replicas, or of leaders, within each pool.
class Weights {
public:
    explicit Weights(const View& view) : view_(view) {}

    void set(const Group& g, Weight weight) { of_groups_[g.id] = weight; }
    double of(const Group& g) { return of_groups_[g.id].length(); }
    void add(const Group& g, NodeId node) {
        const Weight own = of_groups_[g.id];
        for (Weight* sum : {&of_nodes_[{g.pool, node}], &of_shards_[shard_of(g, node)]})
            *sum = {sum->work + own.work, sum->data + own.data};
    }
    // Returns the weight that `g` meets on a node. Its shard there counts twice as much as the
    // whole node, so that two groups on one shard are separated even if the nodes are even.
    double beside(const Group& g, NodeId node) {
        const Weight own = of_groups_[g.id];
        return (of_nodes_[{g.pool, node}].along(own) +
                2 * of_shards_[shard_of(g, node)].along(own)) /
               3;
    }

private:
    using Shard = std::tuple<uint32_t, NodeId, uint64_t>;  // the pool, the node, and the index
    Shard shard_of(const Group& g, NodeId node) const {
        const Node* found = g.pool ? view_.find(node) : nullptr;
        return {g.pool, node, found ? g.id.value % found->shards : 0};
    }

    const View& view_;
    std::map<std::pair<uint32_t, NodeId>, Weight> of_nodes_;
    std::map<Shard, Weight> of_shards_;
    std::map<GroupId, Weight> of_groups_;
};

class Planner {
public:
    explicit Planner(const View& view) : view_(view) {
        for (const Group& g : view.groups) {
            Pool& pool = pools_[g.pool];
            ++pool.groups;
            pool.bytes += static_cast<double>(g.bytes);
            pool.load += static_cast<double>(g.load);
        }
        for (const Group& g : view.groups) {
            leads_.set(g, {lead_weight(g)});
            copies_.set(g, copy_weight(g));
            leads_.add(g, g.leader);
            for (const Voter& v : g.voters)
                if (!v.witness && v.node != g.retiring) copies_.add(g, v.node);
            if (g.learner) copies_.add(g, g.learner);
        }
    }

    std::optional<Move> next(size_t copies_max) {
        const std::optional<Move> repair = next_repair();
        // An operator may force a copy onto a node that is down.
        const auto moving = static_cast<size_t>(std::ranges::count_if(view_.groups, [&](auto& g) {
            return g.changing && (!g.learner || presence(g.learner) < Presence::Away);
        }));
        const bool busy = moving >= copies_max;
        for (const Group& g : view_.groups)
            if (g.changing && !g.refused && is_hopeless(g, busy && repair))
                return Move{Kind::Remove, g.id, g.learner, {}, Reason::GivenUp};
        if (repair && !busy) return repair;
        for (const Group& g : view_.groups)
            if (auto move = return_home(g)) return move;
        if (busy) return std::nullopt;
        if (!std::ranges::all_of(view_.groups, all_heard)) return std::nullopt;
        if (view_.spread_copies)
            if (auto move = spread_copies()) return move;
        // A copy that moves may take a lead along.
        return view_.spread_leaders && moving == 0 ? spread_leaders() : std::nullopt;
    }

    std::optional<Move> way_off(const Group& g, NodeId from) {
        const Reason reason = !is_active(from)      ? Reason::Drain
                              : is_allowed(g, from) ? Reason::Lost
                                                    : Reason::Goal;
        size_t stay = 0;
        bool heard = true;
        for (const Voter& v : g.voters) {
            if (v.node == from || must_go(g, v)) continue;
            ++stay;
            heard &= v.heard;
        }
        const size_t wanted = is_pinned(g) ? g.voters.size() : g.wanted;
        const auto active = static_cast<size_t>(std::ranges::count_if(view_.nodes, &Node::active));
        if (stay >= std::min(wanted, active) && (heard || presence(from) != Presence::Up))
            return Move{Kind::Remove, g.id, from, {}, reason};
        const auto to = targets(g, from);
        if (to.empty()) return std::nullopt;
        return Move{Kind::Replace, g.id, from, to.front(), reason};
    }

    std::optional<Move> under_way(const Group& g) const {
        if (!g.learner) return std::nullopt;
        if (!g.retiring)
            return Move{Kind::Add, g.id, {}, g.learner, g.pinned ? Reason::Hand : Reason::TooFew};
        const bool is_better = rank(g, g.learner, g.retiring) < rank(g, g.retiring, g.retiring);
        const Reason reason = !is_active(g.retiring)                 ? Reason::Drain
                              : presence(g.retiring) != Presence::Up ? Reason::Lost
                              : !is_allowed(g, g.retiring)           ? Reason::Goal
                              : g.pinned                             ? Reason::Hand
                              : is_better                            ? reason_to_spread(g)
                                                                     : Reason::Weight;
        return Move{Kind::Replace, g.id, g.retiring, g.learner, reason};
    }

private:
    struct Pool {
        double groups = 0, bytes = 0, load = 0;
        double usual_bytes() const { return std::max(kBytesLeast, bytes / groups); }
        double usual_load() const { return std::max(kLoadLeast, load / groups); }
    };

    // The system group is small, and clients do not use it.
    double lead_weight(const Group& g) const {
        if (g.id == kSystemGroup) return 0;
        return 1 + static_cast<double>(g.load) / pools_.at(g.pool).usual_load();
    }
    Weight copy_weight(const Group& g) const {
        if (g.id == kSystemGroup) return {};
        const double data = static_cast<double>(g.bytes) / pools_.at(g.pool).usual_bytes();
        return g.pool ? Weight{lead_weight(g), data} : Weight{lead_weight(g) + data};
    }
    // A node that the view does not have was removed.
    Presence presence(NodeId node) const {
        const Node* n = view_.find(node);
        return n ? n->presence : Presence::Lost;
    }
    bool is_active(NodeId node) const {
        const Node* n = view_.find(node);
        return n && n->active;
    }
    bool is_allowed(const Group& g, NodeId node) const {
        const Node* n = view_.find(node);
        return !n || g.allows(*n);
    }
    bool is_at_home(const Group& g, NodeId node) const {
        return g.goal.home.empty() || place_of(node).region == g.goal.home;
    }
    int rank_of_leader(const Group& g, NodeId node) const {
        return rank_for_leader(g.goal, place_of(node).region);
    }
    // A node to which leaders may not return yet comes after all others.
    bool is_held_back(const Group& g, NodeId node) const {
        return !g.goal.home.empty() && !view_.find(node)->is_steady;
    }
    Place place_of(NodeId node) const {
        const Node* n = view_.find(node);
        return n ? Place{n->region, n->zone} : Place{};
    }
    static Reason reason_to_spread(const Group& g) {
        return g.goal == Goal() ? Reason::Zones : Reason::Goal;
    }
    bool must_go(const Group& g, const Voter& v) const {
        return !is_active(v.node) || !is_allowed(g, v.node) ||
               (presence(v.node) == Presence::Lost && !v.heard);
    }
    static bool is_pinned(const Group& g) {
        return g.pinned || std::ranges::any_of(g.voters, &Voter::witness);
    }
    static bool all_heard(const Group& g) {
        return g.leader && std::ranges::all_of(g.voters, &Voter::heard);
    }
    static bool may_move(const Group& g) { return g.leader && !g.changing && !g.refused; }
    // Another leader would have to send the snapshot from its start.
    static bool is_sending(const Group& g, NodeId node) { return node == g.leader && g.sent > 0; }

    // Ranks a node for the replica that is now on `without`. The second part is the round trip from
    // the home. It counts less in the present region, so that no replica follows the jitter. The
    // second home counts as the nearest region.
    using Rank = std::pair<Misfit, uint64_t>;
    Rank rank(const Group& g, NodeId node, NodeId without) const {
        std::vector<Place> others;
        for (const Voter& v : g.voters)
            if (v.node != without && view_.find(v.node)) others.push_back(place_of(v.node));
        const Place place = place_of(node);
        uint64_t distance =
            g.goal.home.empty() ? 0 : view_.round_trip_us(g.goal.home, std::string(place.region));
        if (place.region == place_of(without).region)
            distance -= std::min(distance, distance / 4 + kJitterMicros);
        else if (distance == 0 && !is_at_home(g, node))
            distance = UINT64_MAX;  // not measured
        if (!g.goal.second_home.empty())
            distance = rank_of_leader(g, node) <= 1 ? 0 : std::max<uint64_t>(distance, 1);
        return {misfit_of(g.goal, minority_of(g.wanted), place, others), distance};
    }

    // The nodes that can take a copy, the best one first.
    std::vector<NodeId> targets(const Group& g, NodeId without) {
        std::vector<std::tuple<Rank, double, NodeId>> ranked;
        for (const Node& n : view_.nodes)
            if (n.active && n.up() && g.room_on(n) > room_for(g) && !g.holds(n.id) && g.allows(n))
                ranked.emplace_back(rank(g, n.id, without), copies_.beside(g, n.id), n.id);
        std::ranges::sort(ranked);
        std::vector<NodeId> nodes;
        nodes.reserve(ranked.size());
        for (const auto& one : ranked)
            nodes.push_back(std::get<NodeId>(one));
        return nodes;
    }

    NodeId heir(const Group& g) {
        if (is_sending(g, g.leader)) return {};
        const auto order = [&](NodeId node) {
            return std::tuple(is_held_back(g, node), rank_of_leader(g, node),
                              leads_.beside(g, node));
        };
        NodeId best;
        for (const Voter& v : g.voters) {
            const Node* n = view_.find(v.node);
            if (v.node == g.leader || !v.heard || v.witness || !n) continue;
            if (!n->active || !n->up() || !n->may_lead || !g.allows(*n)) continue;
            if (!best || order(v.node) < order(best)) best = v.node;
        }
        return best;
    }

    bool is_hopeless(const Group& g, bool repair_waits) const {
        const auto move = under_way(g);
        if (!move) return false;
        if (!is_active(g.learner) || !is_allowed(g, g.learner)) return true;
        if (move->reason == Reason::Hand) return false;
        // The leader decides how long an interrupted snapshot is worth waiting for.
        if (presence(g.learner) >= (g.sent > 0 ? Presence::Lost : Presence::Away)) return true;
        if (const Node* to = view_.find(g.learner); to->up() && to->room == 0) return true;
        return repair_waits && (move->reason == Reason::Zones || move->reason == Reason::Weight);
    }

    // The most urgent first: copies that are gone, missing, to be drained, too many, or misplaced.
    std::optional<Move> next_repair() {
        for (const auto step : {&Planner::replace_silent, &Planner::add, &Planner::hand_over,
                                &Planner::drain, &Planner::trim, &Planner::meet_goal})
            for (const Group& g : view_.groups)
                if (may_move(g))
                    if (auto move = (this->*step)(g)) return move;
        return std::nullopt;
    }
    std::optional<Move> replace_silent(const Group& g) {
        for (const Voter& v : g.voters)
            if (must_go(g, v) && !v.heard)
                if (auto move = way_off(g, v.node)) return move;
        return std::nullopt;
    }
    std::optional<Move> add(const Group& g) {
        if (is_pinned(g) || g.voters.size() >= g.wanted) return std::nullopt;
        const auto to = targets(g, {});
        // A group of two stops if either node fails, so one copy becomes three or stays one.
        if (to.size() < (g.voters.size() == 1 && g.wanted > 2 ? 2 : 1)) return std::nullopt;
        return Move{Kind::Add, g.id, {}, to.front(), Reason::TooFew};
    }
    std::optional<Move> hand_over(const Group& g) {
        const NodeId to = is_active(g.leader) ? NodeId() : heir(g);
        if (!to) return std::nullopt;
        return Move{Kind::Transfer, g.id, g.leader, to, Reason::Drain};
    }
    std::optional<Move> drain(const Group& g) {
        for (const Voter& v : g.voters)
            if (must_go(g, v) && !is_sending(g, v.node))
                if (auto move = way_off(g, v.node)) return move;
        return std::nullopt;
    }
    std::optional<Move> trim(const Group& g) {
        if (is_pinned(g) || g.voters.size() <= g.wanted) return std::nullopt;
        const Voter& worst = *std::ranges::max_element(g.voters, {}, [&](const Voter& v) {
            return std::tuple(!v.heard, rank(g, v.node, v.node), v.node != g.leader,
                              copies_.beside(g, v.node), v.node);
        });
        return Move{Kind::Remove, g.id, worst.node, {}, Reason::TooMany};
    }
    std::optional<Move> meet_goal(const Group& g) {
        return g.goal == Goal() || !all_heard(g) ? std::nullopt : improve(g);
    }

    // Moves the replica that suits least, of those for which a better node exists.
    std::optional<Move> improve(const Group& g) {
        std::optional<Move> best;
        std::pair<Rank, bool> worst;
        for (const Voter& v : g.voters) {
            const std::pair before(rank(g, v.node, v.node), v.node != g.leader);
            if (is_pinned(g) || is_sending(g, v.node) || before.first == Rank()) continue;
            if (best && before <= worst) continue;
            const auto to = targets(g, v.node);
            if (to.empty() || rank(g, to.front(), v.node) >= before.first) continue;
            best = Move{Kind::Replace, g.id, v.node, to.front(), reason_to_spread(g)};
            worst = before;
        }
        return best;
    }

    std::optional<Move> return_home(const Group& g) {
        if (!may_move(g) || !g.may_return || is_at_home(g, g.leader)) return std::nullopt;
        const NodeId to = heir(g);
        if (!to || is_held_back(g, to) || rank_of_leader(g, to) >= rank_of_leader(g, g.leader))
            return std::nullopt;
        return Move{Kind::Transfer, g.id, g.leader, to, Reason::Goal};
    }

    std::optional<Move> spread_copies() {
        std::optional<Move> best;
        double best_gain = 0;
        for (const Group& g : view_.groups) {
            if (!may_move(g) || is_pinned(g)) continue;
            if (auto move = improve(g)) return move;
            for (const Voter& v : g.voters) {
                if (is_sending(g, v.node)) continue;
                const auto to = targets(g, v.node);
                if (to.empty()) break;
                if (rank(g, to.front(), v.node) > rank(g, v.node, v.node)) continue;
                const Move move{Kind::Replace, g.id, v.node, to.front(), Reason::Weight};
                const double weight = copies_.of(g);
                const double surplus = copies_.beside(g, v.node) - copies_.beside(g, move.to);
                double gain = weight * (surplus - kMargin * weight);
                if (v.node == g.leader) gain /= 2;  // clients notice a change of leader
                if (gain <= best_gain) continue;
                best = move;
                best_gain = gain;
            }
        }
        return best;
    }

    std::optional<Move> spread_leaders() {
        std::optional<Move> best;
        double best_gain = 0;
        for (const Group& g : view_.groups) {
            const NodeId to = may_move(g) && !g.resting ? heir(g) : NodeId();
            if (!to || is_held_back(g, to) || rank_of_leader(g, to) != rank_of_leader(g, g.leader))
                continue;
            const double weight = lead_weight(g);
            const double surplus = leads_.beside(g, g.leader) - leads_.beside(g, to);
            const double gain = weight * (surplus - kMargin * weight);
            if (gain <= best_gain) continue;
            best = {Kind::Transfer, g.id, g.leader, to, Reason::Leaders};
            best_gain = gain;
        }
        return best;
    }

    const View& view_;
    std::map<uint32_t, Pool> pools_;
    Weights copies_{view_}, leads_{view_};
};

// No room at all means full.
void reserve_room(View& view, const Group& g) {
    const auto node = std::ranges::find(view.nodes, g.learner, &Node::id);
    if (node == view.nodes.end() || node->room == 0) return;
    const uint64_t on_disks = g.is_bulk ? std::min(node->bulk_room, room_for(g)) : 0;
    node->bulk_room -= on_disks;
    node->room -= std::min(node->room - 1, room_for(g) - on_disks);
}

// The view as it is once the move has begun. The group gets no other move in this round.
void begin(View& view, const Move& move) {
    Group& g = *std::ranges::find(view.groups, move.group, &Group::id);
    g.refused = true;
    if (move.kind == Kind::Transfer) {
        g.leader = move.to;
        return;
    }
    g.changing = move.reason != Reason::GivenUp;
    g.learner = move.to;
    g.retiring = g.changing ? move.from : NodeId();
    reserve_room(view, g);
}

std::string name_of(NodeId node) { return "node " + to_string(node); }

std::string copies(size_t n) { return std::to_string(n) + (n == 1 ? " replica" : " replicas"); }

std::string because(const Group& group, const Move& move) {
    switch (move.reason) {
        case Reason::Lost:
            return name_of(move.from) + " has been away for too long";
        case Reason::TooFew:
        case Reason::TooMany:
            return "the keyspace should have " + copies(group.wanted);
        case Reason::Drain:
            return name_of(move.from) + " is being drained";
        case Reason::Goal:
            return "its goal is " + options_of(group.goal);
        case Reason::Zones:
            return name_of(move.from) + " shares its zone or region with another replica";
        case Reason::Weight:
            return name_of(move.from) + " has more data and load";
        case Reason::Leaders:
            return name_of(move.from) + " leads more";
        case Reason::GivenUp:
            return "it is unfinished, and cannot or need not be finished now";
        case Reason::Hand:
            break;
    }
    return "an operator ordered it";
}

std::string lack_of_room(const Node& node, const Group& group) {
    if (node.room == 0) return "the disk of " + name_of(node.id) + " is full or damaged";
    return name_of(node.id) + " has room for " + std::to_string(group.room_on(node) >> 20) +
           " MiB, and needs more than " + std::to_string(room_for(group) >> 20) +
           (group.pool ? " MiB" : " MiB, twice the size of the replica");
}

// Returns the groups whose replica cannot leave this node now.
std::vector<const Group*> stuck_on(const View& view, NodeId node) {
    Planner planner(view);
    std::vector<const Group*> stuck;
    for (const Group& g : view.groups)
        if (g.votes(node) && !g.changing && !planner.way_off(g, node)) stuck.push_back(&g);
    return stuck;
}

}  // namespace

bool Report::votes(NodeId node) const {
    return std::ranges::find(voters, node, &Voter::node) != voters.end();
}

bool Group::allows(const Node& node) const {
    return placement::allows(goal, node.region, node.tags);
}

const Node* View::find(NodeId node) const {
    const auto it = std::ranges::lower_bound(nodes, node, {}, &Node::id);
    return it == nodes.end() || it->id != node ? nullptr : &*it;
}

std::vector<Move> next_moves(View view, size_t copies_max) {
    for (const Group& g : view.groups)
        if (g.learner) reserve_room(view, g);
    std::vector<Move> moves;
    for (size_t transfers = 0; transfers < kTransfersMax;) {
        const std::optional<Move> move = Planner(view).next(copies_max);
        if (!move) break;
        moves.push_back(*move);
        begin(view, *move);
        transfers += move->kind == Kind::Transfer;
        // The next step of a repair would have to give up what is begun beside it.
        if (move->reason < Reason::Zones) view.spread_copies = view.spread_leaders = false;
    }
    return moves;
}

std::optional<Move> next_move(const View& view) { return Planner(view).next(1); }

std::optional<Move> under_way(const View& view, const Group& group) {
    return group.learner ? Planner(view).under_way(group) : std::nullopt;
}

bool is_empty(const View& view, NodeId node) {
    // Without a learner, the change is joint or not committed: it may still need the old voters.
    return std::ranges::all_of(view.groups, [node](const Group& g) {
        if (!g.leader && !MUTANT(placement_empty_without_leader)) return false;
        return !g.holds(node) && (!g.changing || g.learner);
    });
}

// Describes moves and placements in words, for the log, `asterias node` and `asterias why`.

std::string describe(const View& view, const Move& move) {
    const Group& g = *std::ranges::find(view.groups, move.group, &Group::id);
    const std::string from = " from " + name_of(move.from), to = " to " + name_of(move.to);
    const std::string what =
        move.kind == Move::Kind::Add       ? "adding a replica of " + g.name + to
        : move.kind == Move::Kind::Remove  ? "removing the replica of " + g.name + from
        : move.kind == Move::Kind::Replace ? "moving the replica of " + g.name + from + to
                                           : "moving the lead of " + g.name + from + to;
    return what + ", because " + because(g, move);
}

std::string obstacle(const View& view, NodeId node) {
    for (const Group& g : view.groups)
        if (!g.leader)
            return "keyspace " + g.name + " has no leader, and may need a replica on " +
                   name_of(node) +
                   ". Start the nodes that hold it, or, if they are lost for good, run asterias "
                   "recover (docs/operate/recover.md, A majority is lost for good)";
    const auto stuck = stuck_on(view, node);
    if (stuck.empty()) return {};
    const Group& g = *stuck.front();
    const Node* roomiest = nullptr;
    for (const Node& n : view.nodes)
        if (n.active && n.up() && !g.holds(n.id) && g.allows(n) &&
            (!roomiest || g.room_on(n) > g.room_on(*roomiest)))
            roomiest = &n;
    return "no node can take the replica of " + g.name + " from " + name_of(node) + ": " +
           (roomiest ? lack_of_room(*roomiest, g) + ". Make room there, or"
            : g.goal.regions.empty() && g.goal.tags.empty()
                ? "each other node already has a replica, is down or is being drained. Start or"
                : "its goal is " + options_of(g.goal) +
                      ", and no other such node is up. Start or") +
           " add a node (asterias serve --join HOST)";
}

std::vector<std::string> explain(const View& view, const Group& g) {
    if (!g.leader) return {"The keyspace has no leader, so its replicas cannot move."};
    std::string where;
    std::map<std::string, size_t> zones;  // with their regions
    for (const Voter& v : g.voters) {
        const Node* node = view.find(v.node);
        std::string zone = node ? node->zone : "";
        if (node && !node->region.empty()) zone = node->region + (zone.empty() ? "" : "/") + zone;
        if (node && !node->zone.empty()) ++zones[zone];
        where +=
            (where.empty() ? "" : ", ") + name_of(v.node) + (zone.empty() ? "" : " (" + zone + ")");
    }
    std::vector<std::string> words{"Keyspace " + g.name + " is on " + where + ", and " +
                                   name_of(g.leader) + " leads it. It should have " +
                                   copies(g.wanted) + "."};
    for (const auto& [zone, voters] : zones)
        if (2 * voters >= g.voters.size())
            words.push_back("It stops if zone " + zone + " fails. To survive that, it needs " +
                            "three replicas in three zones.");
    if (g.goal != Goal()) {
        const std::string missed = shortfall(view, g);
        words.push_back("Its goal is " + options_of(g.goal) +
                        (missed.empty() ? ", which is met." : ", but " + missed + "."));
    }
    const auto next = next_move(view);
    if (const auto move = under_way(view, g))
        words.push_back("In progress: " + describe(view, *move) + ".");
    else if (next && next->group == g.id)
        words.push_back("Next: " + describe(view, *next) + ".");
    else if (g.pinned)
        words.push_back(
            "It was placed by hand, so its replicas move only off nodes that are drained or "
            "lost. " +
            (g.id == kSystemGroup
                 ? "That ends when a node joins or is drained."
                 : "To end that, run asterias keyspace set " + g.name + " --copies auto"));
    else if (next || std::ranges::any_of(view.groups, &Group::changing))
        words.emplace_back("It stays there while another keyspace is moved.");
    else if (g.voters.size() < g.wanted)
        words.emplace_back("Too few nodes are up, active and have room for more replicas.");
    else if (!std::ranges::all_of(view.nodes, &Node::up))
        words.emplace_back("It stays there for now. A node is down, and may come back.");
    else
        words.emplace_back(
            "It stays there, because no move would spread zones, data or load more evenly.");
    return words;
}

}  // namespace asterias::placement
