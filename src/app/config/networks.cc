#include "app/config/networks.h"

#include <algorithm>
#include <bit>
#include <charconv>
#include <ranges>

#include "base/text.h"
#include "proto/http/message.h"
#include "proto/http/request.h"

namespace asterias::config {
namespace {

uint16_t port_or_zero(std::string_view text) {
    const uint64_t number = http::number_of(text).value_or(0);
    return number <= UINT16_MAX ? static_cast<uint16_t>(number) : 0;
}

uint32_t hex_or_zero(std::string_view text) {
    uint32_t number = 0;
    std::from_chars(text.begin(), text.end(), number, 16);
    return number;
}

// The kernel prints an IPv4 address as a number in the byte order of the machine.
names::Ip address_in_route(std::string_view hex) {
    if (hex.size() != 32) {
        const auto bytes = std::bit_cast<std::array<char, 4>>(hex_or_zero(hex));
        return names::Ip::of({bytes.data(), bytes.size()});
    }
    names::Ip address;
    for (size_t i = 0; i < address.bytes.size(); ++i)
        address.bytes[i] = static_cast<uint8_t>(hex_or_zero(hex.substr(2 * i, 2)));
    return address;
}

}  // namespace

Result<std::vector<PublicPort>> read_public_ports(std::string_view text) {
    std::vector<PublicPort> all;
    for (const std::string_view entry : http::items_of(text)) {
        const size_t colon = entry.find(':');
        const PublicPort one{port_or_zero(entry.substr(0, colon)),
                             port_or_zero(colon == entry.npos ? "" : entry.substr(colon + 1))};
        if (one.published == 0 || one.own == 0)
            return fail(Errc::InvalidArgument,
                        "takes pairs of a published port and a port of the node, such as "
                        "19092:9092,16379:6379, not '" +
                            without_controls(entry) + "'");
        if (std::ranges::count(all, one.own, &PublicPort::own) > 0 ||
            std::ranges::count(all, one.published, &PublicPort::published) > 0)
            return fail(Errc::InvalidArgument,
                        "takes each port once, but " + std::string(entry) + " repeats one");
        all.push_back(one);
    }
    return all;
}

void Links::read(std::string_view table) {
    const bool is_v4 = table.starts_with("Iface");
    for (const auto line : std::views::split(table, '\n') | std::views::drop(is_v4 ? 1 : 0)) {
        std::vector<std::string_view> columns;
        for (const auto column : std::views::split(line, is_v4 ? '\t' : ' '))
            columns.emplace_back(column);
        if (columns.size() < 8) continue;
        const size_t bits = is_v4 ? static_cast<size_t>(std::popcount(hex_or_zero(columns[7])))
                                  : hex_or_zero(columns[1]);
        if (const names::Ip router = address_in_route(columns[is_v4 ? 2 : 4]); router.is_unicast())
            routers.push_back(router);
        else if (bits > 0 && bits <= (is_v4 ? 32U : 128U))
            subnets.push_back({address_in_route(columns[is_v4 ? 1 : 0]), bits + (is_v4 ? 96 : 0)});
    }
}

Result<InsideNetworks> InsideNetworks::parse(std::string_view text) {
    InsideNetworks inside;
    for (const std::string_view entry : http::items_of(text)) {
        const bool is_excluded = entry.starts_with('!');
        if (entry == "auto")
            inside.has_links_ = true;
        else if (const auto network = names::Network::parse(entry.substr(is_excluded ? 1 : 0)))
            (is_excluded ? inside.excluded_ : inside.included_).push_back(*network);
        else
            return fail(Errc::InvalidArgument,
                        "takes auto, or networks such as 10.244.0.0/16,!10.244.0.1, not '" +
                            without_controls(entry) + "'");
    }
    if (!inside.has_links_ && inside.included_.empty()) inside.has_links_ = true;
    return inside;
}

// A container engine forwards a published port from the address of the container's router.
bool InsideNetworks::has(const names::Ip& client, const Links& links) const {
    const auto is_in = [&client](const std::vector<names::Network>& all) {
        return std::ranges::any_of(all, [&client](const auto& one) { return one.has(client); });
    };
    if (is_in(excluded_)) return false;
    if (is_in(included_) || client.is_loopback()) return true;
    return has_links_ && is_in(links.subnets) && std::ranges::count(links.routers, client) == 0;
}

}  // namespace asterias::config
