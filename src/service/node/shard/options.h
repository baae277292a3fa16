// service/node/shard/options.h: the settings of a node.
#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "core/store/level.h"
#include "port/keyring.h"
#include "port/net.h"
#include "service/node/shard/limits.def"
#include "service/replica/snapshot/snapshot_send.h"
#include "service/router/router.h"
#include "service/rpc/endpoint.h"

namespace asterias::node {

// These may change while the node runs (Node::tune).
struct BalanceOptions {
    std::string mode = "on";                    // or "repair" for necessary moves only, or "off"
    Duration after = seconds(30);               // all nodes are up for so long before others begin
    Duration replace_after = seconds(15 * 60);  // or 0 for never
    uint64_t rate = 32 * 1024 * 1024;  // bytes per second into a new copy, or 0 for no limit
    uint64_t moves_max = 4;            // copies that are being moved at a time
    uint64_t split_bytes = uint64_t{1} << 30, split_load = 20'000;  // of a partition
    bool repairs() const { return mode != "off"; }
    bool spreads() const { return mode == "on"; }
};

// These, too, may change while the node runs.
struct RepairOptions {
    std::string mode = "on";                       // or "off": faults are only reported
    Duration wait = seconds(30);                   // of a damaged directory, for healthy peers
    Duration scrub_interval = seconds(24 * 3600);  // between two passes, or 0 for no scrub
    uint64_t scrub_rate = 8 * 1024 * 1024;         // bytes per second, or 0 for no limit
    bool repairs() const { return mode != "off"; }
};

struct Options {
    std::string directory;
    port::Address peer_address;             // where other nodes reach this one
    port::Address door_address;             // where clients do
    port::Address http_address;             // where its operator does; empty host: nowhere
    port::Address join;                     // a node of the cluster to join; empty host: none
    std::vector<port::Address> more_joins;  // other nodes, which are asked in turn with `join`
    std::string listen_host;                // of the peer port, if not that of peer_address
    NodeId replace;  // joining: in the place of this one, whose directory is lost; 0: no
    std::string zone;
    std::string join_token;
    port::Keyring* keyring = nullptr;    // outlives the node; without one, no cluster can be secure
    kv::Level knows = kv::kNewestLevel;  // tests lower it to play an earlier version
    BalanceOptions balance;
    RepairOptions repair;
    std::string check_networks = "auto";  // as names::Networks reads it
    std::string address_owners = "none";  // as names::Owners reads it
    size_t checks_running_max = kChecksRunningMax;
    std::string damage;  // that the last start found in the journal or the engine, or empty
    Duration tick = milliseconds(20);
    // What an operator has set, or 0 if the failure detector adapts. See follow_election_timeout().
    Duration election_timeout{};
    Duration suspicion_timeout_min = milliseconds(250);  // the longest is election_timeout_min
    Duration quiet_after = seconds(1);  // an idle group stops its heartbeats; 0: never
    Duration election_timeout_min = milliseconds(600);
    Duration election_timeout_max = milliseconds(900);
    Duration heartbeat_interval = milliseconds(100);
    uint64_t journal_segment_bytes = 64 * 1024 * 1024;
    uint64_t journal_slice_bytes = 1024 * 1024;        // at most half a segment
    uint64_t journal_flush_bytes = 256 * 1024 * 1024;  // beyond it the engine is asked to flush
    uint64_t compact_entries = 1000;                   // of a group's log, at least, at a time
    size_t replica_queue_max = 100'000;  // commands that wait for evaluation, of each group
    size_t replica_queue_bytes_max = 64 * 1024 * 1024;
    size_t replica_held_replies_max = 16 * 1024 * 1024;     // bytes evaluated and not yet answered
    size_t replica_unwritten_bytes_max = 64 * 1024 * 1024;  // applied, while the engine stalls
    uint64_t log_retained_bytes_max = 64 * 1024 * 1024;     // of each group, for who is behind
    uint64_t log_memory_bytes = 2 * 1024 * 1024;            // of these, in memory
    // Of all shards: memory in which leaders keep records that the engine has, too.
    uint64_t leader_cache_bytes = 16 * 1024 * 1024;
    size_t snapshots_sending_max = 2;  // of a shard, at a time
    size_t snapshots_receiving_max = 2;
    replica::SnapshotPace snapshot_pace;
    Duration change_timeout = seconds(60);  // of membership changes; they go on behind it
    router::Options router;
    rpc::Options rpc;

    // Sets the time-outs that follow from `election_timeout`. A connection that is closed for its
    // silence starts an election, too, so connections wait longer than that.
    void follow_election_timeout() {
        if (election_timeout == Duration()) return;
        suspicion_timeout_min = election_timeout_min = election_timeout;
        election_timeout_max = election_timeout * 3 / 2;
        rpc.heartbeat_silence_max = std::max(rpc.heartbeat_silence_max, 2 * election_timeout);
        if (rpc.silence_max == rpc::Options().silence_max)
            rpc.silence_max = std::max(rpc.silence_max, rpc.heartbeat_silence_max);
    }
    port::Address listen_address() const {
        return {listen_host.empty() ? peer_address.host : listen_host, peer_address.port};
    }
    std::vector<port::Address> joins() const {
        std::vector<port::Address> all = more_joins;
        if (!join.host.empty()) all.insert(all.begin(), join);
        return all;
    }
};

}  // namespace asterias::node
