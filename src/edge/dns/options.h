// edge/dns/options.h: the settings of the DNS port.
#pragma once

#include "edge/shared/door.h"

namespace asterias::edge_dns {

struct Options : edge::DoorOptions {
    std::string zone = "asterias.";  // dns-zone, as dns::normal_zone() returns it
    Duration ttl{};                  // dns-ttl
    size_t udp_bytes_max = 1232;     // dns-udp-bytes-max
    std::string advertised_host{};   // the address of the name server, if not that of the port
    std::string style = "auto";      // dns-style
    std::string truncate = "auto";   // dns-truncate
    std::string datacenter = "dc1";  // datacenter
    std::string region{};            // of this node
};

}  // namespace asterias::edge_dns
