// wire/admin/status.h: the nodes and groups of a cluster as one node sees them (GET /status).
#pragma once

#include "wire/admin/fields.h"

namespace asterias::admin {

struct NodeStatus {
    struct Member {
        uint64_t node = 0;
        std::string peer, door;  // the addresses of its peer port and its Redis port
        // These two are absent for the node that was asked.
        std::optional<bool> connected{};
        std::optional<std::string> since{};
        std::optional<uint64_t> through{};  // the node that relays commands to this member
        std::string state{}, zone{};
        JSON_FIELDS(node, peer, door, connected, since, through, state, zone)

        bool away() const { return connected == false; }
    };
    struct Peer {
        uint64_t node = 0, match = 0;
        bool heard = true;
        JSON_FIELDS(node, match, heard)
    };
    struct Group {
        uint64_t group = 0;
        std::string keyspace, role;
        uint64_t leader = 0, term = 0, commit = 0, applied = 0, last = 0, queued = 0, proposed = 0;
        std::string membership;
        // These three are absent while the replica is stopped, or does not know its members.
        std::optional<uint64_t> copies, wanted, heard;
        std::optional<std::string> below;  // there are fewer copies than wanted
        std::optional<uint64_t> bytes;
        std::optional<std::string> why;  // the replica is stopped
        std::optional<std::string> damage;
        std::vector<Peer> peers;  // only on the leader
        JSON_FIELDS(group, keyspace, role, leader, term, commit, applied, last, queued, proposed,
                    membership, copies, wanted, heard, below, bytes, why, damage, peers)

        bool leads() const { return role == "Leader"; }
        bool well() const { return leader != 0 && !below && !why && !damage; }
        // The copies that are up, of those that are wanted: "2/3".
        std::string up() const {
            if (!copies) return "?";
            return std::to_string(heard.value_or(0)) + "/" + std::to_string(wanted.value_or(0));
        }
    };
    struct Shard {
        uint64_t shard = 0, journal_bytes = 0, journal_segments = 0, last_sync_us = 0;
        uint64_t in_flight = 0;
        JSON_FIELDS(shard, journal_bytes, journal_segments, last_sync_us, in_flight)
    };

    std::string cluster;
    uint64_t node = 0, incarnation = 0;
    std::vector<Member> members;
    std::vector<Group> groups;
    std::vector<Shard> shards;
    JSON_FIELDS(cluster, node, incarnation, members, groups, shards)
};

}  // namespace asterias::admin
