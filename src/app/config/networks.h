// app/config/networks.h: the settings public-ports and inside-networks. Threading: values.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "facet/names/address.h"
#include "wire/members.h"

namespace asterias::config {

struct PublicPort {
    uint16_t published = 0, own = 0;

    WIRE_FIELDS(published, own)
};

// Reads a comma-separated list of PUBLISHED:OWN. Errors: InvalidArgument.
Result<std::vector<PublicPort>> read_public_ports(std::string_view text);

// What the routing table says about the networks to which a machine is attached.
struct Links {
    std::vector<names::Network> subnets;
    std::vector<names::Ip> routers;

    // Adds the routes in the text of /proc/net/route or /proc/net/ipv6_route.
    void read(std::string_view table);
};

class InsideNetworks {
public:
    // Reads a comma-separated list of "auto", networks and addresses. With "!" before it, a network
    // or an address is excluded. Errors: InvalidArgument.
    static Result<InsideNetworks> parse(std::string_view text);

    bool has(const names::Ip& client, const Links& links) const;

private:
    bool has_links_ = false;
    std::vector<names::Network> included_, excluded_;
};

}  // namespace asterias::config
