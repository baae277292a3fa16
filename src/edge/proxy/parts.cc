#include "edge/proxy/parts.h"

#include <algorithm>

namespace asterias::edge_proxy {

uint64_t ProxyParts::random() {
    if (!prng) prng.emplace(shard.entropy().next());
    return prng->next();
}

bool ProxyParts::has_no_copy() const {
    const names::View* view = gateway.about.names;
    return view && view->read([](const names::Copy& copy) {
        return copy.state == names::Copy::State::Missing;
    });
}

bool ProxyParts::close_idle() {
    if (pool.close_one() || trunks.close_one()) return true;
    const auto idle = std::ranges::find_if(guests, [](auto& one) { return one.second->is_idle(); });
    if (idle == guests.end()) return false;
    guests.erase(idle);
    return true;
}

bool ProxyParts::make_room() {
    while (descriptors() >= options.descriptors())
        if (!close_idle()) return false;
    return true;
}

void ProxyParts::dismiss(uint64_t guest) {
    shard.post([weak = anchor.weak(), guest] {
        ProxyParts* self = weak.get();
        if (!self) return;
        self->guests.erase(guest);
        if (self->guests.empty() && self->on_empty) self->on_empty();
    });
}

void ProxyParts::plan_sweep() {
    if (sweeper.running()) return;
    sweeper.start(seconds(5), [this] {
        const bool has_links = pool.sweep(), has_trunks = trunks.sweep(),
                   has_refusals = limiter.sweep();
        if (targets.sweep(now()) || has_links || has_trunks || has_refusals) plan_sweep();
    });
}

void ProxyParts::log_access(const Access& access) const {
    const WallTime wall = shard.clock().wall();
    options.log_access(logs_json() ? json_line(access, wall, now() - access.began)
                                   : combined_line(access, wall));
}

std::string proxy_header_for(route::ProxyProtocol version, const port::PeerIdentity* client) {
    if (!client) return route::proxy_header(version, std::nullopt);
    const port::Address remote = port::Address::parse(client->address).value_or(port::Address());
    const auto source = names::Ip::parse(remote.host);
    const auto destination = names::Ip::parse(client->local.host);
    if (!source || !destination) return route::proxy_header(version, std::nullopt);
    return route::proxy_header(
        version, route::Endpoints{{*source, remote.port}, {*destination, client->local.port}});
}

port::Task<Result<std::unique_ptr<port::Connection>>> connect_to(ProxyParts& parts,
                                                                 const route::Policy& policy,
                                                                 port::Address address,
                                                                 std::string preamble,
                                                                 bool asks_http2) {
    port::Net& net = parts.shard.net();
    if (policy.tls) {
        port::ServerTrust trust{policy.tls->name, policy.tls->ca, asks_http2};
        trust.preamble = std::move(preamble);
        co_return co_await net.connect_tls(address, std::move(trust), policy.connect_timeout);
    }
    auto made = co_await net.connect_plain(address, policy.connect_timeout);
    if (made && !preamble.empty()) (*made)->out().append(std::string_view(preamble));
    co_return made;
}

std::string address_of(const port::PeerIdentity& peer) {
    const auto parsed = port::Address::parse(peer.address);
    return parsed ? parsed->host : peer.address;
}

}  // namespace asterias::edge_proxy
