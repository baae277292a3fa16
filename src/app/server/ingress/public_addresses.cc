#include "app/server/ingress/public_addresses.h"

#include <algorithm>
#include <fstream>
#include <iterator>

#include "app/server/cluster_layout.h"

namespace asterias::app {
namespace {

constexpr std::string_view kPublicAddressCall = "public-address";

}  // namespace

PublicAddresses::PublicAddresses(const config::Settings& settings, node::ClusterAccess& access,
                                 node::CallTable& calls)
    : access_(access),
      inside_(config::InsideNetworks::parse(settings.inside_networks).value()),
      own_{.host = settings.public_host,
           .ports = config::read_public_ports(settings.public_ports).value()} {
    calls.add(kPublicAddressCall, [this](const Bytes& theirs) {
        learn(theirs);
        return node::answer_at_once(own_entry());
    });
}

Bytes PublicAddresses::own_entry() const {
    return members::encode(Entry{access_.self(), own_.host, own_.ports});
}

void PublicAddresses::learn(const Bytes& encoded) {
    const std::scoped_lock lock(mutex_);
    if (const auto entry = members::decode<Entry>(encoded)) entries_[entry->node] = *entry;
}

// A running container can be attached to another network.
void PublicAddresses::read_links() {
    config::Links links;
    for (const char* path : {"/proc/self/net/route", "/proc/self/net/ipv6_route"}) {
        std::ifstream table(path);
        links.read(std::string(std::istreambuf_iterator<char>(table), {}));
    }
    // Jobs on nodes in other subnets are inside too. Patroni follows etcd's list of members.
    for (const edge::Layout::Node& node : layout_of(access_.first()).nodes)
        if (const auto own = names::Network::parse(node.redis.host)) links.subnets.push_back(*own);
    const std::scoped_lock lock(mutex_);
    links_ = std::move(links);
}

port::Task<> PublicAddresses::refresh() {
    read_links();
    learn(own_entry());
    std::set<NodeId> connected;
    for (const edge::Layout::Node& node : layout_of(access_.first()).nodes)
        if (node.is_connected && node.id != access_.self()) connected.insert(node.id);
    std::vector<catalogue::Member> due = access_.catalogue()->nodes;
    std::erase_if(due, [&](const catalogue::Member& one) {
        return !connected.contains(one.node) || asked_.contains(one.node);
    });
    asked_ = std::move(connected);
    const auto answers =
        co_await access_.call_all(due, kPublicAddressCall, own_entry(), seconds(1));
    for (size_t i = 0; i < due.size(); ++i) {
        if (answers[i]) {
            learn(*answers[i]);
        } else if (answers[i].error().code == Errc::Unsupported) {  // it has no public-host
            const std::scoped_lock lock(mutex_);
            entries_.erase(due[i].node);
        } else {
            asked_.erase(due[i].node);
        }
    }
}

edge::Side PublicAddresses::side_of(const port::PeerIdentity& client) const {
    const auto remote = port::Address::parse(client.address_for_rights());
    const auto address = names::Ip::parse(remote ? remote->host : "");
    const std::scoped_lock lock(mutex_);
    return address && inside_.has(*address, links_) ? edge::Side::Inside : edge::Side::Outside;
}

std::optional<port::Address> PublicAddresses::address_of(NodeId node, uint16_t own_port) const {
    const std::scoped_lock lock(mutex_);
    const auto found = entries_.find(node);
    if (found == entries_.end()) return std::nullopt;
    const auto& ports = found->second.ports;
    const auto mapped = std::ranges::find(ports, own_port, &config::PublicPort::own);
    return port::Address{found->second.host, mapped == ports.end() ? own_port : mapped->published};
}

}  // namespace asterias::app
