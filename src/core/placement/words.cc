// Describes moves and placements in words, for the log, `asterias node` and `asterias why`.
#include <algorithm>
#include <map>

#include "core/placement/placement.h"

namespace asterias::placement {
namespace {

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
        case Reason::Zones:
            return name_of(move.from) + " shares its zone with another replica";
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
    return name_of(node.id) + " has room for " + std::to_string(node.room >> 20) +
           " MiB, and needs more than " + std::to_string(2 * group.bytes >> 20) +
           " MiB, twice the size of the replica";
}

}  // namespace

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
        if (n.active && n.up() && !g.holds(n.id) && (!roomiest || n.room > roomiest->room))
            roomiest = &n;
    return "no node can take the replica of " + g.name + " from " + name_of(node) + ": " +
           (roomiest
                ? lack_of_room(*roomiest, g) + ". Make room there, or"
                : "each other node already has a replica, is down or is being drained. Start or") +
           " add a node (asterias serve --join HOST)";
}

std::vector<std::string> explain(const View& view, const Group& g) {
    if (!g.leader) return {"The keyspace has no leader, so its replicas cannot move."};
    std::string where;
    std::map<std::string, size_t> zones;
    for (const Voter& v : g.voters) {
        const Node* node = view.find(v.node);
        const std::string zone = node ? node->zone : "";
        ++zones[zone];
        where +=
            (where.empty() ? "" : ", ") + name_of(v.node) + (zone.empty() ? "" : " (" + zone + ")");
    }
    std::vector<std::string> words{"Keyspace " + g.name + " is on " + where + ", and " +
                                   name_of(g.leader) + " leads it. It should have " +
                                   copies(g.wanted) + "."};
    for (const auto& [zone, voters] : zones)
        if (!zone.empty() && 2 * voters >= g.voters.size())
            words.push_back("It stops if zone " + zone + " fails. To survive that, it needs " +
                            "three replicas in three zones.");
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
