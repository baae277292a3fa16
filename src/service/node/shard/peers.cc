#include "service/node/shard/peers.h"

#include <algorithm>

#include "core/recovery/record.h"
#include "core/store/facet.h"
#include "service/node/identity/store.h"

namespace asterias::node {
namespace {

constexpr Duration kLinkReplacementPause = milliseconds(250);

}  // namespace

void Peers::follow_catalogue() {
    trust_ = trust::trust_of(*catalogue_.known());
    context_.endpoint.set_cluster_incarnation(
        recovery::record_of(*catalogue_.known()).incarnation());
    std::erase_if(moved_, [this](const auto& entry) {
        const catalogue::Member* member = catalogue_.known()->find(entry.first);
        return !member || member->peer != entry.second.listed;
    });
    const bool has_bulk = std::ranges::any_of(
        catalogue_.known()->keyspaces, [](const auto& one) { return kv::is_bulk(one.facet()); });
    std::vector<NodeId> nodes;
    for (const catalogue::Member& member : catalogue_.known()->nodes) {
        nodes.push_back(member.node);
        if (member.node == context_.identity.node) continue;
        contacts_.try_emplace(member.node, Contact{.since = shard_.clock().wall()});
        context_.endpoint.add_peer(member.node, locate(member));
        if (has_bulk) context_.endpoint.has_bulk_lane(member.node);  // before the first command
    }
    context_.router.set_nodes(std::move(nodes));
    std::erase_if(contacts_, [this](const auto& entry) {
        if (catalogue_.known()->find(entry.first)) return false;
        context_.endpoint.remove_peer(entry.first);
        return true;
    });
    context_.endpoint.authenticate_again();
}

void Peers::replace_plain_link() {
    const Instant now = shard_.clock().now();
    if (trust_.stage != trust::Stage::Mixed || now < next_replacement_) return;
    next_replacement_ = now + kLinkReplacementPause;
    context_.endpoint.end_plain_link();
}

rpc::Standing Peers::standing_of(std::string_view key) const {
    if (trust_.is_member(key)) return rpc::Standing::Member;
    return trust_.stage == trust::Stage::Closed ? rpc::Standing::Stranger : rpc::Standing::Unproven;
}

Result<void> Peers::authenticate(NodeId node, Incarnation start, std::string_view key) const {
    if (trust_.stage == trust::Stage::Open || trust_.is_key_of(node, key) ||
        (trust_.stage == trust::Stage::Mixed && key.empty()))
        return {};
    const std::string name = "node " + to_string(node);
    const catalogue::Member* member = catalogue_.known()->find(node);
    if (catalogue_.known()->has_removed(node)) return fail(Errc::Closed, was_removed(node));
    if (member && start && member->life > life_of(start))
        return fail(Errc::Closed, "another directory has taken the place of " + name);
    if (!member)
        return fail(Errc::Conflict, name + " is not a member of cluster " +
                                        to_string(context_.identity.founding.cluster));
    if (key.empty())
        return fail(Errc::Conflict, "the cluster is closed, and " + name + " came without TLS");
    return fail(Errc::Conflict, "the key of this connection is not the key of " + name);
}

void Peers::note_address(NodeId node, port::Address address) {
    const catalogue::Member* member = catalogue_.known()->find(node);
    if (!member || context_.closing) return;
    if (address == address_of(member->peer))
        moved_.erase(node);
    else
        moved_[node] = {member->peer, address};
    context_.endpoint.add_peer(node, std::move(address));
}

port::Address Peers::locate(const catalogue::Member& member) const {
    const auto moved = moved_.find(member.node);
    return moved == moved_.end() ? address_of(member.peer) : moved->second.found;
}

// A survivor that is behind learns of the recovery by gossip, and so does this node.
rpc::Receiver::Refusal Peers::refuse_incarnation(NodeId node, Incarnation of_cluster) const {
    const recovery::Record record = recovery::record_of(*catalogue_.known());
    if (record.has_left(of_cluster) && !record.has_survivor(node))
        return {was_left_out(node), true};
    return {"node " + to_string(node) + " and node " + to_string(context_.identity.node) +
            " do not know of the same recovery of their cluster"};
}

Result<void> Peers::admit(const rpc::Peer& peer) const {
    if (peer.node == context_.identity.node)
        return fail(Errc::Conflict,
                    "node " + to_string(peer.node) +
                        " is already running. A copy of its directory must not run beside it");
    // recognise() refuses a removed node for good.
    if (peer.node < catalogue_.known()->next_node) return {};
    return fail(Errc::Conflict, "node " + to_string(peer.node) + " is not a member of cluster " +
                                    to_string(context_.identity.founding.cluster));
}

Result<void> Peers::recognise(const rpc::Peer& peer, const std::vector<Incarnation>& earlier) {
    if (catalogue_.known()->has_removed(peer.node))
        return fail(Errc::Conflict, was_removed(peer.node));
    // This node may have joined, or been away, when an empty directory took that place.
    if (const auto* member = catalogue_.known()->find(peer.node);
        member && member->life > life_of(peer.incarnation))
        known_starts_.note(peer.node, before_life(member->life));
    switch (known_starts_.judge(peer.node, peer.incarnation, earlier)) {
        case KnownStarts::Verdict::Known:
            return {};
        case KnownStarts::Verdict::Newer:
            known_starts_.note(peer.node, peer.incarnation);
            refused_.erase(peer.node);
            shard_.submit(ShardId(0),
                          [&calls = context_.node, node = peer.node, start = peer.incarnation] {
                              calls.on_peer_start(node, start);
                          });
            return {};
        case KnownStarts::Verdict::OldCopy:
            break;
    }
    std::string why = "the directory of node " + to_string(peer.node) +
                      " is an old copy, or another process uses a copy of it: it reports start " +
                      std::to_string(count_of(peer.incarnation)) + ", and does not know start " +
                      std::to_string(count_of(known_starts_.last(peer.node))) + ", which node " +
                      to_string(context_.identity.node) + " saw last";
    refused_[peer.node] = why;
    return fail(Errc::Conflict, std::move(why));
}

void Peers::on_connected(NodeId node) { contacts_[node] = {true, true, shard_.clock().wall()}; }

void Peers::on_disconnected(NodeId node) {
    if (catalogue_.known()->find(node)) contacts_[node] = {false, true, shard_.clock().wall()};
}

void Peers::on_relay_up(NodeId node) {
    relayed_[node] = context_.endpoint.relayed_through(node);
    context_.log.info("node " + to_string(node) + " is reached through node " +
                      to_string(relayed_[node]));
    // Commands that went the direct way may be lost, so the router begins a new epoch.
    if (contacts_[node].connected || context_.endpoint.connected(node, rpc::Lane::Bulk))
        context_.router.on_peer_down(node);
}

void Peers::on_relay_down(NodeId node) {
    if (relayed_.erase(node)) context_.router.on_peer_down(node);
}

void Peers::relay_around_silent() {
    for (const auto& [node, contact] : contacts_)
        if (contact.connected && context_.endpoint.silent(node) && context_.router.waits_for(node))
            context_.endpoint.relay(node);
}

void Peers::probe(NodeId node) {
    for (const auto lane : {rpc::Lane::Normal, rpc::Lane::Relay}) {
        if (!context_.endpoint.connected(node, lane)) continue;
        rpc::FrameBuilder nothing;
        context_.endpoint.send(node, lane, rpc::FrameType::Alive,
                               nothing.finish(context_.endpoint.header(rpc::FrameType::Alive)));
    }
}

std::vector<NodeId> Peers::within_reach() const {
    std::vector<NodeId> nodes = {context_.identity.node};
    for (const auto& [node, contact] : contacts_)
        if (contact.connected) nodes.push_back(node);
    std::sort(nodes.begin(), nodes.end());
    return nodes;
}

void Peers::report(ShardStatus& status) const {
    status.contacts = contacts_;
    for (const auto& [node, through] : relayed_)
        status.contacts[node].through = through;
    status.refused = refused_;
    status.plain_links = context_.endpoint.plain_links();
}

}  // namespace asterias::node
