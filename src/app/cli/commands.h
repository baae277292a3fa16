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
    std::string data = "asterias-data";  // of a node, for reset
    bool json = false;
};
// Reads a password from standard input and prints the line for [users].
int run_user_hash(const UserOptions& options);
// Reads a password from standard input, and has the node make the user an administrator with it.
int run_user_reset(const UserOptions& options);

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
    std::string address;   // HOST:PORT of nodes, with commas; see door_of()
    AccessOptions access;  // of the reads that measure; its nodes are not used
    uint32_t interval_ms = 1000;
    bool once = false;
    bool json = false;
};
// kCheckFailed, with `once`: not all nodes answered, or a group has no leader.
int run_top(const TopOptions& options);

struct ProfileOptions {
    std::string op;  // show | authority | password | save
    AccessOptions access;
    bool json = false;
};
// kCheckFailed: there is no profile, or it lacks what was asked for.
int run_profile(const ProfileOptions& options);

struct MapOptions {
    std::vector<std::string> words;  // a number, or what stands in a row; empty: the overview
    bool all = false;
    bool json = false;
};
int run_map(const MapOptions& options);

}  // namespace asterias::app
