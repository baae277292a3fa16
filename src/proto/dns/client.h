// proto/dns/client.h: the other side, for the simulator and for tests: writes a query, and reads
// a response strictly. Threading: pure functions.
#pragma once

#include <optional>
#include <vector>

#include "proto/dns/message.h"

namespace asterias::dns {

// With EDNS, unless `udp_bytes` is 0. Requires: the labels of `name` are not too long.
std::string write_query(uint16_t id, std::string_view name, Type type, uint16_t udp_bytes = 0);

struct Record {
    std::string owner;  // with a dot at its end
    Type type;
    uint32_t ttl;
    std::string data;
};
struct Response {
    uint16_t id = 0;
    Rcode rcode = Rcode::NoError;
    bool is_authoritative = false, is_truncated = false;
    std::array<std::vector<Record>, 3> sections{};  // without OPT

    const std::vector<Record>& of(Section section) const {
        return sections[std::to_underlying(section)];
    }
};
// nullopt: a name, a length or a count is wrong.
std::optional<Response> read_response(std::string_view message);

}  // namespace asterias::dns
