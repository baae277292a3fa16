// tool/agent/machine.h: what an agent reads from its machine. All of these may block.
// Errors: InvalidArgument, with the option that is wrong. Threading: any thread.
#pragma once

#include "service/agent/member.h"
#include "tool/agent/options.h"

namespace asterias::agent {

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
