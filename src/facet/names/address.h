// facet/names/address.h: numeric addresses, and the settings that list networks. An IPv4 address
// has one value however it was written, so another spelling cannot bypass a list. Reference: RFC
// 4291, RFC 5952. Threading: values.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"

namespace asterias::names {

struct Ip {
    std::array<uint8_t, 16> bytes{};  // an IPv4 address is mapped, as in ::ffff:10.0.0.7

    static std::optional<Ip> parse(std::string_view text);
    // Requires: `raw` has 4 or 16 bytes.
    static Ip of(std::string_view raw);

    auto operator<=>(const Ip&) const = default;
    bool is_v4() const;
    bool is_loopback() const;
    // False for addresses that name no single machine, such as 0.0.0.0 and multicast addresses.
    bool is_unicast() const;
    // Returns the 4 or 16 bytes of the address in network byte order.
    std::string_view raw() const {
        return std::string_view(reinterpret_cast<const char*>(bytes.data()), bytes.size())
            .substr(is_v4() ? 12 : 0);
    }
    std::string text() const;
};

struct Network {
    Ip first;
    size_t bits;  // the prefix length out of 128 bits, also for IPv4

    // Parses an address with an optional prefix length.
    static std::optional<Network> parse(std::string_view text);
    bool has(const Ip& address) const;
};

// The parsed value of the setting check-networks.
class Networks {
public:
    // Parses "none", "auto", or a comma-separated list of networks and addresses. "auto" means
    // loopback if the node itself listens on loopback, and otherwise none. Errors: InvalidArgument.
    static Result<Networks> parse(std::string_view text, bool is_on_loopback);

    // Loopback and link-local addresses lead to the checking machine or to its cloud provider. So
    // only an entry within such a range allows them, and 0.0.0.0/0 does not.
    bool allows(const Ip& address) const;

private:
    std::vector<Network> ranges_;
};

// The parsed value of the setting address-owners.
class Owners {
public:
    // Parses "none", or a comma-separated list of NETWORK=NAME. Errors: InvalidArgument.
    static Result<Owners> parse(std::string_view text);

    // Returns the owner names of the narrowest network that contains the address, if any does.
    std::vector<std::string_view> of(const Ip& address) const;

private:
    std::vector<std::pair<Network, std::string>> entries_;
};

}  // namespace asterias::names
