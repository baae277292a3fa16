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

struct ShareOptions {
    AgentAccess agent;
    AccessOptions cluster;  // the cluster that stores `object`
    std::string path, id, object;
    uint64_t rate = 0;
    double wait_s = 0;  // or 0 for the agent's default
    bool lists = false, stops = false, replaces = false, quiet = false;
};

}  // namespace asterias::app
