// core/survival/groups.h: finds the holders of a Raft group in the reports of its replicas.
// A replica counts only if all of this holds:
// 1. Its node answers, and the leader has it as a voter and hears it.
// 2. It is sound: it is not stopped or damaged, it lacks no values, and its disk takes writes.
// 3. Its disk has all that the leader had logged when the question began. A new leader may not
//    know yet how much of that is committed.
// A witness that counts helps to serve and to keep the latest writes, but it is no holder.
// Threading: values.
#pragma once

#include <map>

#include "core/survival/spread.h"
#include "wire/members.h"

namespace asterias::survival {

struct Voter {
    NodeId node;
    ReplicaId replica;
    bool is_witness = false;
    bool is_heard = true;
    bool operator==(const Voter&) const = default;
    WIRE_FIELDS(node, replica, is_witness, is_heard)
};

// A replica, as its own node reports it.
struct Replica {
    GroupId group;
    ReplicaId replica;
    bool is_stopped = false;
    bool is_damaged = false;  // or it lacks values
    Term last_term{};         // of the last entry of its log
    LogIndex durable{};
    // Only a leader sets the next four. `outgoing` is empty unless the voters are changing.
    Term leads_in{};
    LogIndex last{};
    std::vector<Voter> voters{}, outgoing{};
    // In a ring: the other replicas that it reaches, and those that it has yet to be compared with.
    uint64_t peers = 0, uncompared = 0;
    bool is_unwritable = false;  // the data directory of its node; see Statement
    bool operator==(const Replica&) const = default;
    WIRE_FIELDS(group, replica, is_stopped, is_damaged, last_term, durable, leads_in, last, voters,
                outgoing, peers, uncompared)
};

// The replicas of one group, by the nodes that answer. A node without one has a null pointer.
using Replicas = std::map<NodeId, const Replica*>;

// Returns the leader of the highest term, or null.
const Replica* leader_among(const Replicas& replicas);

struct Group {
    std::string what;
    uint32_t wanted = 1;            // replicas with data
    bool waits_for_all = false;     // the mode sync
    std::vector<NodeId> excused{};  // from that wait
    LogIndex last{};                // of the leader, when the question began
};

struct Holding {
    Spread spread;
    bool may_improve = false;  // a sound replica is catching up
};
// Requires: `replicas` has a leader.
Holding holding_of(const Group& group, const Replicas& replicas);

// Says why the group should not give up its voter on `node` now, or returns an empty text.
// `is_replaced`: the leader first copies its own data to a new replica.
std::string obstacle_to_removal(const Group& group, const Replicas& replicas, NodeId node,
                                bool is_replaced);

}  // namespace asterias::survival
