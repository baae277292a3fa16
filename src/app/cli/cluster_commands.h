// app/cli/cluster_commands.h: asterias node, and asterias config set, unset and list.
#pragma once

#include <cstdint>
#include <string>

namespace asterias::app {

struct NodeOptions {
    std::string op;  // list | drain | remove | cancel | move
    std::string address;
    uint32_t node = 0;
    std::string to;  // move
    bool force = false, no_wait = false, json = false;
    uint32_t timeout_s = 0;  // or 0 for no limit
};
// kRefused if the cluster refuses, or the order is cancelled; kFailed if it is not done in time.
int run_node(const NodeOptions& options);

struct ClusterConfigOptions {
    std::string op;  // list | set | unset
    std::string address;
    std::string name, value;
    bool json = false;
};
int run_cluster_config(const ClusterConfigOptions& options);

}  // namespace asterias::app
