// service/node/shard/status.h: what a shard reports about itself. Threading: values.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "journal/journal.h"
#include "service/replica/driver/replica.h"

namespace asterias::node {

// What a shard knows of the connection to another node.
struct Contact {
    bool connected = false;
    bool ever = false;  // since this node started
    WallTime since;     // of the present state
    NodeId through{};   // commands go there through this one; 0: not so
};

// The replicas that a report has. All of them are many, so whatever runs regularly asks for less.
struct Listed {
    GroupId group{};      // only this one, unless 0
    bool faulty = false;  // only those that are stopped or damaged
    bool all() const { return !group && !faulty; }
};

struct ShardStatus {
    std::vector<replica::Status> groups;
    journal::Journal::Usage journal;
    size_t in_flight = 0;               // only if all replicas are listed
    std::map<GroupId, NodeId> leaders;  // likewise
    std::map<NodeId, Contact> contacts;
    std::map<NodeId, std::string> refused;  // old copies that came lately, and why
    port::LoopLoad loop{};
    size_t plain_links = 0;  // connections with other nodes that have no TLS
};

// The replica of that group on this node, or nullptr.
const replica::Status* status_of(const std::vector<ShardStatus>& shards, GroupId group);
// What the shards know of it together: connected if it is with one of them.
Contact contact_with(const std::vector<ShardStatus>& shards, NodeId node);
// Those that are, and `self`; ascending.
std::vector<NodeId> connected_nodes(const std::vector<ShardStatus>& shards, NodeId self);

}  // namespace asterias::node
