// app/sharing/commands.h: asterias share, fetch, peers put and peers get. Each returns the exit
// code. Threading: one thread.
#pragma once

#include <cstdint>
#include <string>

#include "client/access.h"
#include "client/agent/link.h"

namespace asterias::app {

struct ValueOptions {
    AgentAccess agent;
    std::string key, value;
    double ttl_s = 86'400;
    bool raw = false, shows_cost = false;
};
int run_peers_put(const ValueOptions& options);
// Returns kCheckFailed if the key has no value.
int run_peers_get(const ValueOptions& options);

struct ShareOptions {
    AgentAccess agent;
    AccessOptions cluster;  // the cluster that stores `object`
    std::string path, id, object;
    uint64_t rate = 0;
    double wait_s = 0;  // or 0 for the agent's default
    bool lists = false, stops = false, replaces = false, quiet = false;
};
// Both return kCheckFailed if the file was not found.
int run_share(const ShareOptions& options);
int run_fetch(const ShareOptions& options);

}  // namespace asterias::app
