#include "edge/proxy/ingress/balancers.h"

#include "proto/http/message.h"

namespace asterias::edge_proxy {
namespace {

// A client such as "unknown" or "unix:" must not keep the address of its balancer.
port::Address relayed_address(const route::Relay& relay) {
    if (!relay.client) return {"0.0.0.0", 0};
    return {relay.client->address.text(), relay.client->port};
}

const char* header_of(route::ForwardedBy kind) {
    return kind == route::ForwardedBy::Forwarded ? "forwarded" : "x-forwarded-for";
}

// Behind several proxies, any of the hops may be the client. Each address costs an evaluation of
// the policy, so the earlier hops of a long list count as 0.0.0.0.
void add_claims(const http::Message& request, route::ForwardedBy kind,
                std::vector<std::string>& claimed) {
    constexpr size_t kHopsJudged = 4;
    static const auto kAnywhere = route::TrustedNetworks::parse("0.0.0.0/0,::/0").value();
    const std::string list = route::relay_of(request, kind, kAnywhere).hops;
    const auto hops = http::items_of(list);
    const size_t skipped = hops.size() - std::min(hops.size(), kHopsJudged);
    if (hops.empty() || skipped > 0) claimed.emplace_back("0.0.0.0");
    for (size_t i = skipped; i < hops.size(); ++i)
        claimed.emplace_back(hops[i]);
}

}  // namespace

Balancers::Balancers(const Options& options)
    : trusted_(route::TrustedNetworks::parse(options.trusted_networks).value()),
      header_(options.trusted_header == "forwarded" ? route::ForwardedBy::Forwarded
                                                    : route::ForwardedBy::XForwarded) {}

void Balancers::operator()(const http::Head& head, port::PeerIdentity& peer) const {
    http::Message request;
    for (const auto& [name, value] : head.fields)
        if (name.starts_with("x-forwarded-") || name == "forwarded" || name == "x-real-ip")
            request.fields.push_back({name, value});
    if (request.fields.empty()) return;
    const auto from = port::Address::parse(peer.address);
    if (from && trusted_.has(from->host) && request.header(header_of(header_))) {
        const route::Relay relay = route::relay_of(request, header_, trusted_);
        const bool is_balancer_local = peer.is_on_loopback();
        peer.name = peer.address = relayed_address(relay).describe();
        peer.authenticated = false;  // the certificate is the balancer's
        peer.is_encrypted = relay.is_encrypted.value_or(peer.is_encrypted);
        // Only for a balancer on this machine does a loopback address mean this machine.
        peer.is_relayed = !is_balancer_local || !peer.has_loopback_address();
        return;
    }
    if (from && trusted_.has(from->host))
        peer.is_encrypted =
            route::relay_of(request, header_, trusted_).is_encrypted.value_or(peer.is_encrypted);
    std::vector<std::string>& claimed = peer.claimed_addresses;
    for (const auto kind : {route::ForwardedBy::XForwarded, route::ForwardedBy::Forwarded})
        if (request.header(header_of(kind))) add_claims(request, kind, claimed);
    if (const auto real = names::Ip::parse(request.header("x-real-ip").value_or("")))
        claimed.push_back(real->text());
}

}  // namespace asterias::edge_proxy
