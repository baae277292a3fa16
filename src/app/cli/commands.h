// app/cli/commands.h: the commands of the program. Each returns the process's exit code.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/access.h"
#include "client/console/version.h"

namespace asterias::app {

struct UserOptions {
    std::string user = "default";
    bool json = false;
};
// Reads a password from standard input and prints the line for [users].
int run_user_hash(const UserOptions& options);

// `address` of these and the following: HOST:PORT of nodes, with commas; see door_of().
struct StatusOptions {
    std::string address;
    bool all = false;  // every group, also when that is more than a screen
    bool json = false;
};
int run_status(const StatusOptions& options);

struct WhyOptions {
    std::string address;
    std::string keyspace;  // empty: all
    bool json = false;
};
// kCheckFailed when something is not as it should be.
int run_why(const WhyOptions& options);

struct ReplicaOptions {
    std::string op;  // list | add | remove | replace | transfer
    std::string address;
    std::string keyspace;
    uint64_t node = 0, from = 0;
    bool witness = false;
    bool force = false;
    bool no_wait = false;
    uint32_t timeout_s = 600;
    bool json = false;
};
// kRefused when the cluster refuses; kFailed when it is not done in time, nobody leads, or another
// change is under way; list: kCheckFailed when some keyspaces could not be asked.
int run_replica(const ReplicaOptions& options);

struct KeyspaceOptions {
    std::string op;  // list | describe | create | drop | set
    std::string address;
    std::string name;
    std::string copies;  // a number, or "auto"
    std::string on;      // "1,2,3"
    bool move = false;
    bool force = false;
    std::string bytes_max;      // set; empty: as it is
    std::optional<bool> evict;  // set
    bool no_wait = false;
    uint32_t timeout_s = 600;
    bool json = false;
};
// kRefused when the cluster refuses, at once or later; kFailed when it is not done in time.
int run_keyspace(const KeyspaceOptions& options);

struct UpgradeOptions {
    std::string op;  // show | finalize
    std::string address;
    bool json = false;
};
// kRefused when a node does not run this version yet.
int run_upgrade(const UpgradeOptions& options);

struct KvOptions {
    std::string op;  // get | put | del | scan | watch
    AccessOptions access;
    std::string key;                   // scan: the prefix, or nothing
    std::optional<std::string> value;  // put: this, or the file
    std::string file;                  // `-` is standard input
    double ttl_s = 0;                  // put; 0: none
    bool if_absent = false, if_present = false;
    bool raw = false;     // get: the bytes alone
    bool values = false;  // scan
    uint64_t limit = 0;   // scan; 0: none
    bool prefix = false;  // watch
    uint32_t interval_ms = 500;
    double seconds = 0;  // watch; 0: no end
    uint64_t count = 0;  // watch: changes; 0: no end
    bool json = false;
};
// kCheckFailed: the key is not there (get), or not as --if-absent, --if-present want it (put).
int run_kv(const KvOptions& options);
int run_watch(const KvOptions& options, const Caller& caller, RedisDoors doors);

struct TopOptions {
    std::string address;
    AccessOptions access;  // of the reads that measure; its nodes are not used
    uint32_t interval_ms = 1000;
    bool once = false;
    bool json = false;
};
// kCheckFailed, with `once`: not all nodes answered, or a group has no leader.
int run_top(const TopOptions& options);

struct MapOptions {
    std::vector<std::string> words;  // a number, or what stands in a row; empty: the overview
    bool all = false;
    bool json = false;
};
int run_map(const MapOptions& options);

}  // namespace asterias::app
