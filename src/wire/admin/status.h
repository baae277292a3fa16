// wire/admin/status.h: the state of a cluster as operators read it: its nodes and groups, its site,
// and the comparison of its replicas.
#pragma once

#include "wire/admin/fields.h"

namespace asterias::admin {

// The nodes and groups of a cluster as one node sees them (GET /status).
struct NodeStatus {
    struct Member {
        uint64_t node = 0;
        std::string peer, door;  // the addresses of its peer port and its Redis port
        // These two are absent for the node that was asked.
        std::optional<bool> connected{};
        std::optional<std::string> since{};
        std::optional<uint64_t> through{};  // the node that relays commands to this member
        std::string state{}, zone{}, region{};
        JSON_FIELDS(node, peer, door, connected, since, through, state, zone, region)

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

// The role of a site, and how far its standby is (/v1/site).
struct SitePeer {
    std::vector<std::string> addresses{};
    bool answers = false;
    // These two are from its last answer.
    std::optional<std::string> phase{};
    std::optional<uint64_t> silent_ms{};
    std::optional<std::string> error{};
    JSON_FIELDS(addresses, answers, phase, silent_ms, error)
};

struct Site {
    std::string role{};   // primary, standby or fenced
    std::string phase{};  // site::word_of()
    uint64_t epoch = 0;
    bool invites = false;  // a token waits for its standby
    bool wants_switch = false;
    std::optional<std::string> switch_failure{};  // why the last planned switch was called off
    std::optional<std::string> waits_for{};       // the last error of the present step
    bool peer_may_write = false;
    bool lacks_schedule = false;  // only the other site has a schedule of backups
    std::optional<SitePeer> peer{};
    // The rest describes the standby of the pair, at either site.
    std::optional<int64_t> lag_ms{}, moment_ms{};  // missing before the first moment
    uint64_t groups_to_copy = 0, copied_bytes = 0;
    bool diverged = false;  // it has writes that the primary lacks, and has stopped following
    JSON_FIELDS(role, phase, epoch, invites, wants_switch, switch_failure, waits_for,
                peer_may_write, lacks_schedule, peer, lag_ms, moment_ms, groups_to_copy,
                copied_bytes, diverged)
};

// The progress and the result of a comparison of copies (/v1/verify).
struct VerifiedKeyspace {
    // The values of `state`. The first three change by themselves.
    static constexpr std::string_view kWaiting = "waiting", kComparing = "comparing",
                                      kMending = "mending", kEqual = "equal", kMended = "mended",
                                      kFaulty = "faulty", kIncomplete = "incomplete";

    std::string keyspace;
    std::string state{kWaiting};
    uint64_t records = 0, bytes = 0;  // of one copy, so far
    // Nodes whose copies are equal, are damaged or differ from those, and could not be compared.
    std::vector<uint64_t> sound{}, faulty{}, absent{};
    std::string what{};  // is wrong, or empty
    JSON_FIELDS(keyspace, state, records, bytes, sound, faulty, absent, what)

    bool is_final() const { return state != kWaiting && state != kComparing && state != kMending; }
    bool is_well() const { return state == kEqual || state == kMended; }
};

struct Verification {
    uint64_t id = 0;    // or 0 if the node that was asked knows no such verification
    uint64_t node = 0;  // that runs it
    bool report_only = false, done = false;
    std::vector<VerifiedKeyspace> keyspaces{};
    JSON_FIELDS(id, node, report_only, done, keyspaces)
};

}  // namespace asterias::admin
