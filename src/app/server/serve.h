// app/server/serve.h: the commands init, serve, config and check-config. Each returns the exit
// code.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace asterias::app {

struct InitOptions {
    std::string data = "asterias-data";
    uint32_t nodes = 1;
    uint32_t shards = 0;  // 0: default_shards()
    std::vector<std::string> keyspaces;
    bool secure = false;  // the rest is only for that
    std::string host = "127.0.0.1";
    uint16_t http_port = 8080, peer_port = 7400;
    std::string profile, token_ttl, ca_cert, ca_key;
    bool json = false;
};
int run_init(InitOptions options);

// Settings as they were said on the command line; the environment is read with them.
struct ConfigOptions {
    std::string file;                          // empty: none
    std::map<std::string, std::string> flags;  // by the name of their row (app/config)
    std::string default_data;                  // as config::Said has it
    bool markdown = false;
    bool limits = false;
    bool json = false;
};
int run_serve(const ConfigOptions& options);
int run_config(const ConfigOptions& options);
// kUsage when something is wrong with it.
int run_check_config(const ConfigOptions& options);

}  // namespace asterias::app
