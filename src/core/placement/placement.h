// core/placement/placement.h: where copies and leaders should be. From one view of the cluster it
// returns the moves that are most urgent. It remembers nothing, so any node can take over.
//
// Promises:
// 1. A copy that is up is taken away only for another one, or if enough others are up.
// 2. A group has one move at a time, and no more copies move at a time than the caller allows.
// 3. If the view stays the same but for the moves, the moves come to an end.
// Threading: values.
#pragma once

#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "base/ids.h"
#include "core/placement/limits.def"

namespace asterias::placement {

enum class Presence : uint8_t {
    Up,
    Silent,  // it did not answer just now
    Away,    // for so long that a copy that is being made there is given up
    Lost,    // for so long that its copies are made anew elsewhere
};

struct Node {
    NodeId id;
    std::string zone{};
    bool active = true;  // else its copies move away
    Presence presence = Presence::Up;
    bool may_lead = true;        // its disk and its clock are well
    uint64_t room = UINT64_MAX;  // bytes that it can take in; 0 if it is full or damaged
    bool up() const { return presence == Presence::Up; }
};

struct Voter {
    NodeId node;
    bool heard = true;  // by the leader
    bool witness = false;
    bool operator==(const Voter&) const = default;
    auto fields(this auto& self) { return std::tie(self.node, self.heard, self.witness); }
};

// A group, as its leader reports it.
struct Report {
    NodeId leader{};  // 0 if none reported; then nothing else is known
    std::vector<Voter> voters{};
    bool changing = false;
    NodeId learner{}, retiring{};  // the copy that is being made, and the one that it replaces
    uint64_t bytes = 0;            // estimated
    uint64_t sent = 0;             // of these, to the learner
    uint64_t load = 0;             // commands per second
    bool votes(NodeId node) const;
    bool holds(NodeId node) const { return votes(node) || learner == node; }
    bool operator==(const Report&) const = default;
};

struct Group : Report {
    GroupId id{};
    std::string name{};
    uint32_t wanted = 3;
    bool pinned = false;   // placed by hand: copies move only off nodes that drain or are lost
    bool refused = false;  // its last move failed a moment ago, so other groups go first
    bool resting = false;  // its lead was moved lately
};

struct View {
    std::vector<Node> nodes;  // ascending
    std::vector<Group> groups;
    // Whether moves are made that only spread copies or leaders more evenly.
    bool spread_copies = true, spread_leaders = true;
    const Node* find(NodeId node) const;
};

enum class Reason : uint8_t { Lost, TooFew, Drain, TooMany, Zones, Weight, Leaders, GivenUp, Hand };

struct Move {
    enum class Kind : uint8_t { Add, Remove, Replace, Transfer };
    Kind kind = Kind::Add;
    GroupId group;
    NodeId from, to;  // 0 where the kind has none
    Reason reason = Reason::TooFew;
    bool operator==(const Move&) const = default;
};

// The moves to begin now, the most urgent first. Together with those under way, at most
// `copies_max` groups change their members. Each move is planned as if those before it were done.
std::vector<Move> next_moves(View view, size_t copies_max);
// The first of these if nothing is under way. nullopt: there is nothing to do, or not now.
std::optional<Move> next_move(const View& view);
// The copy of this group that is being made.
std::optional<Move> under_way(const View& view, const Group& group);
// The groups whose copy cannot leave this node now.
std::vector<const Group*> stuck_on(const View& view, NodeId node);
// Every group has reported, and none of them has a member on this node or may be about to.
bool is_empty(const View& view, NodeId node);

// "moving the copy of cart from node 3 to node 4, because node 3 is being drained"
std::string describe(const View& view, const Move& move);
// What keeps the copies from leaving this node, and the way out. Empty if nothing does.
std::string obstacle(const View& view, NodeId node);
// Where the group is and why, in sentences.
std::vector<std::string> explain(const View& view, const Group& group);

}  // namespace asterias::placement
