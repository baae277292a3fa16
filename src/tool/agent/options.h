// tool/agent/options.h: the options of asterias agent and asterias peers, and what an agent reads
// from its machine for them.
#pragma once

#include "client/access.h"
#include "client/agent/link.h"
#include "service/agent/member.h"

namespace asterias::agent {

// Asterias agent and asterias peers, as they were called. The functions return the exit code.

inline constexpr uint16_t kUsualPort = 7500;

struct Options {
    app::AgentAccess access;
    std::string name, site = "default", bind, advertise, key_file, on_event, on_member;
    uint16_t port = kUsualPort;
    std::vector<std::string> join, tags;
    double probe_seconds = 0.4;

    app::AccessOptions servers;
    uint16_t dns_port = 0;
    std::string dns_bind = "127.0.0.1", dns_zone = "asterias.";
    uint64_t spool_bytes_max = uint64_t{1} << 30;

    bool has_servers() const { return !servers.nodes.empty() || !servers.profile.empty(); }
};
int run_agent(const Options& options);

struct PeersOptions {
    app::AgentAccess access;
    std::string operation, name, payload, by, queue, topic, key;
    std::vector<std::string> words;
    uint32_t count = 5, ttl = 64;
    double wait_seconds = 0.7;
    bool cost = false;
};
int run_peers(const PeersOptions& options);

// What an agent reads from its machine. All of these may block.
// Errors: InvalidArgument, with the option that is wrong. Threading: any thread.

Result<std::vector<std::string>> read_keys(const std::string& path);
// The numeric addresses of --join. A name that cannot be resolved now is left out.
Result<std::vector<port::Address>> seeds_of(const Options& options);

struct AgentAddress {
    port::Address bound;
    Member self;  // without life and keys; its port is 0 if that is left to the system
};
// Refuses a place beyond loopback without a key.
Result<AgentAddress> place_of(const Options& options);

// A regular file with one name. In a folder for all users, such as /tmp, it is also this user's.
bool is_own_file(const std::string& path);

// The attributes load, cores and memory-available (MiB).
Labels measure_machine();

}  // namespace asterias::agent
