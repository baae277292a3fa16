#include "edge/proxy/ingress/listeners.h"

#include <algorithm>
#include <span>

#include "base/text.h"
#include "edge/proxy/options.h"
#include "facet/names/address.h"
#include "facet/names/path.h"
#include "proto/http/request.h"

namespace asterias::edge_proxy {
namespace {

constexpr uint16_t kHttpsPort = 443;

std::optional<uint16_t> port_in(std::string_view text) {
    const auto number = http::number_of(text);
    if (!number || *number == 0 || *number > UINT16_MAX) return std::nullopt;
    return static_cast<uint16_t>(*number);
}

std::optional<port::Address> bind_address_in(std::string_view text) {
    if (const auto number = port_in(text)) return port::Address{"", *number};
    const auto address = port::Address::parse(text);
    if (!address || address->port == 0 || !names::Ip::parse(address->host)) return std::nullopt;
    return *address;
}

std::optional<Listener> listener_in(std::string_view text) {
    Listener listener{std::string(http::cut(text, "="))};
    const auto address = bind_address_in(http::cut(text, " "));
    if (!address || !names::is_label(listener.name)) return std::nullopt;
    listener.address = *address;
    const std::string_view option = http::trimmed(text);
    if (option == "tls") {
        listener.tls = Listener::Tls::Always;
    } else if (option == "redirect") {
        listener.redirects = true;
    } else if (option.starts_with("redirect=")) {
        listener.redirects = true;
        listener.redirect_port = port_in(option.substr(option.find('=') + 1)).value_or(0);
        if (listener.redirect_port == 0) return std::nullopt;
    } else if (!option.empty()) {
        return std::nullopt;
    }
    return listener;
}

}  // namespace

Result<std::vector<Listener>> parse_listeners(std::string_view text) {
    std::vector<Listener> all;
    for (const std::string_view entry : http::items_of(text)) {
        auto one = listener_in(entry);
        if (!one)
            return fail(Errc::InvalidArgument,
                        "takes entries NAME=[IP:]PORT, each with at most one of tls, redirect and "
                        "redirect=PORT, such as 'web=80 redirect, secure=443 tls', not '" +
                            without_controls(entry) + "'");
        if (one->name == kDefaultListener)
            return fail(Errc::InvalidArgument, "cannot use the name default, which is proxy-port");
        for (const Listener& other : all)
            if (other.name == one->name)
                return fail(Errc::InvalidArgument, "has the name " + one->name + " twice");
        all.push_back(std::move(*one));
    }
    return all;
}

Result<std::vector<Listener>> listeners_of(const Options& options) {
    std::vector<Listener> all = TRY(parse_listeners(options.listeners));
    for (Listener& one : all) {
        if (one.address.port + options.tcp_offset > UINT16_MAX)
            return fail(Errc::InvalidArgument,
                        "with proxy-tcp-offset, the port of " + one.name + " is above 65535");
        one.address.port = static_cast<uint16_t>(one.address.port + options.tcp_offset);
        if (one.address.host.empty()) one.address.host = options.address.host;
        // The sockets of one process may share an address, so the system would not refuse this.
        for (const Listener& other : std::span(all.data(), &one))
            if (other.address == one.address)
                return fail(Errc::InvalidArgument,
                            other.name + " and " + one.name + " have the same address");
    }
    if (options.address.port != 0)
        all.insert(all.begin(),
                   {std::string(kDefaultListener), options.address, Listener::Tls::IfAsked});
    const auto secure = std::ranges::find(all, Listener::Tls::Always, &Listener::tls);
    for (size_t i = 0; i < all.size(); ++i) {
        all[i].index = i;
        if (all[i].redirect_port == 0)
            all[i].redirect_port = secure == all.end() ? kHttpsPort : secure->address.port;
    }
    return all;
}

}  // namespace asterias::edge_proxy
