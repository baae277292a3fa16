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
        // Absent for cp. In the mode ap the group is this node's copy, which has the role Peer and
        // is its own leader; `membership` and the counts are those of the ring.
        std::optional<std::string> mode{};
        // Acknowledged here, and not yet on all owners (ap) or on a majority (async).
        std::optional<uint64_t> unsynced_writes{};
        std::optional<uint64_t> lag_ms{}, lag_max_ms{};  // on the leader, in the mode async
        std::optional<std::string> failover{};           // what the last one has lost, or may have
        JSON_FIELDS(group, keyspace, role, leader, term, commit, applied, last, queued, proposed,
                    membership, copies, wanted, heard, below, bytes, why, damage, peers, mode,
                    unsynced_writes, lag_ms, lag_max_ms, failover)

        bool leads() const { return role == "Leader"; }
        // The number of the node, or a word.
        std::string leader_text() const {
            if (mode == "ap") return "-";
            return leader ? std::to_string(leader) : "none";
        }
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
