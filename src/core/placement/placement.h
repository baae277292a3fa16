// core/placement/placement.h: decides where replicas and leaders should be. It computes the most
// urgent moves from one view of the cluster. It keeps no state, so any node can take over.
//
// Promises:
// 1. A live replica is removed only if it is replaced, or if enough other replicas are up.
// 2. A group has one move at a time, and no more replicas move at once than the caller allows.
// 3. If only the moves change the view, the number of moves is finite.
// 4. A leader that is sending a snapshot keeps its leadership and its replica.
// 5. No replica is added on a node that the goal of its group does not allow.
// Threading: values.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "core/placement/goal.h"
#include "core/placement/limits.def"
#include "wire/members.h"

namespace asterias::placement {

enum class Presence : uint8_t {
    Up,
    Silent,  // the node did not answer just now
    Away,    // down so long that a new replica there is abandoned with its snapshot
    Lost,    // down so long that the node's replicas are rebuilt elsewhere
};

struct Node {
    NodeId id;
    std::string zone{};
    bool active = true;  // if false, the node's replicas are moved away
    Presence presence = Presence::Up;
    bool may_lead = true;        // the node's disk and clock are healthy
    uint64_t room = UINT64_MAX;  // free bytes, or 0 if the node is full or damaged
    uint32_t shards = 1;         // a group runs on the shard `id % shards`
    uint64_t bulk_room = 0;      // free bytes on further disks, which only bulk groups can use
    std::string region{};
    std::vector<std::string> tags{};  // ascending
    bool is_steady = true;            // leaders may return to it now
    bool up() const { return presence == Presence::Up; }
};

struct Voter {
    NodeId node;
    bool heard = true;  // the leader is in contact with this voter
    bool witness = false;
    bool operator==(const Voter&) const = default;
    WIRE_FIELDS(node, heard, witness)
};

// A group, as its leader reports it.
struct Report {
    NodeId leader{};  // 0 if no leader reported, and the other fields are then unknown
    std::vector<Voter> voters{};
    bool changing = false;
    NodeId learner{}, retiring{};  // the replica being built, and the replica that it replaces
    uint64_t bytes = 0;            // the estimated size of the group
    uint64_t sent = 0;             // delivered by the snapshot for the learner, or else for voters
    uint64_t load = 0;             // commands per second
    bool votes(NodeId node) const;
    bool holds(NodeId node) const { return votes(node) || learner == node; }
    bool operator==(const Report&) const = default;
};

struct Group : Report {
    GroupId id{};
    std::string name{};
    uint32_t wanted = 3;
    bool pinned = false;   // replicas were placed by hand, and leave only draining or lost nodes
    bool refused = false;  // the group's last move just failed, so other groups go first
    bool resting = false;  // the group's leadership was transferred recently
    // The groups of a pool are balanced only against each other. In pools other than 0, they are
    // also balanced over the shards of the nodes.
    uint32_t pool = 0;
    bool is_bulk = false;
    Goal goal{};
    bool may_return = true;  // the leader may move to a home now

    bool allows(const Node& node) const;
    uint64_t room_on(const Node& node) const {
        return node.room + (is_bulk && node.room > 0 ? node.bulk_room : 0);
    }
};

struct View {
    std::vector<Node> nodes;  // sorted by id
    std::vector<Group> groups;
    // These allow moves whose only purpose is to balance replicas or leaders.
    bool spread_copies = true, spread_leaders = true;
    // Between two regions, whose names are ascending.
    std::map<std::pair<std::string, std::string>, uint64_t> round_trips_us{};

    const Node* find(NodeId node) const;
    // Returns 0 within a region, and if the distance was not measured.
    uint64_t round_trip_us(const std::string& one, const std::string& other) const;
};

// The reasons before Zones are those of necessary moves.
enum class Reason : uint8_t {
    Lost,
    TooFew,
    Drain,
    TooMany,
    Goal,
    Zones,
    Weight,
    Leaders,
    GivenUp,
    Hand
};

struct Move {
    enum class Kind : uint8_t { Add, Remove, Replace, Transfer };
    Kind kind = Kind::Add;
    GroupId group;
    NodeId from, to;  // 0 if the kind of move does not use the field
    Reason reason = Reason::TooFew;
    bool operator==(const Move&) const = default;
};

// Returns the moves to begin now, the most urgent first. Counting moves under way, at most
// `copies_max` groups change their members. Each move assumes that the earlier ones are done.
std::vector<Move> next_moves(View view, size_t copies_max);
// Returns the most urgent move when none is under way, or nullopt if no move can begin now.
std::optional<Move> next_move(const View& view);
// Returns the move that is building a replica of this group, if any.
std::optional<Move> under_way(const View& view, const Group& group);
// Returns true if every group has reported, and none has or may soon have a member on the node.
bool is_empty(const View& view, NodeId node);

// Returns the move and its reason in words, such as "..., because node 3 is being drained".
std::string describe(const View& view, const Move& move);
// Explains why replicas cannot leave this node, and the remedy. Empty if they can leave.
std::string obstacle(const View& view, NodeId node);
// Returns sentences that explain where the group's replicas are, and why.
std::vector<std::string> explain(const View& view, const Group& group);
// Says in which way the group misses its goal now, or returns an empty text.
std::string shortfall(const View& view, const Group& group);

// The round trips that the commands of clients in one region need.
struct Distances {
    uint64_t leader_us = 0;                // from that region
    uint64_t majority_us = 0, all_us = 0;  // from the leader, to the replicas that it hears
    bool has_replica = false;              // in that region
};
Distances distances_of(const View& view, const Group& group, const std::string& region);

}  // namespace asterias::placement
