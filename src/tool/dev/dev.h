// tool/dev/dev.h: asterias dev, a cluster on this machine.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace asterias::app {

// A row DEV_PORT of edge/all/rows.def.
struct OptionalDoor {
    int order;
    const char *name, *label;
    uint16_t usual_port;
    const char* package;  // of Debian, with the client
    const char* lines;    // for the card

    std::string flag() const { return std::string("--") + name + "-port"; }
};

inline constexpr auto kOptionalDoors = [] {
    auto doors = std::to_array<OptionalDoor>({
#define DEV_PORT(...) {__VA_ARGS__},
#include "edge/all/rows.def"
    });
    std::ranges::sort(doors, {}, &OptionalDoor::order);
    return doors;
}();

struct DevOptions {
    std::string program = "asterias";  // as it was called: the card's commands can be copied
    std::string data = "asterias-data";
    uint32_t nodes = 1;
    uint32_t shards = 1;
    uint16_t resp_port = 6379;  // of the first node; the others follow
    uint16_t http_port = 8080;
    uint16_t peer_port = 7400;
    std::map<std::string, uint16_t> ports;  // of kOptionalDoors, by name; 0 if it is not given
    bool jobs = false;                      // the nodes run programs
    std::string jobs_paths;                 // as `serve` takes it
    bool all_ports = false;                 // opens the optional ports whose usual numbers are free
    uint16_t dashboard_port = 0;            // 0: the usual one, or any if that is taken
    std::vector<std::string> keyspaces;
    std::string cache;  // of each node, as `serve` takes it; empty: a part of its default
    std::string log_level = "warn";
    bool json = false;
};
int run_dev(const DevOptions& options);

}  // namespace asterias::app
