#include "service/cluster/membership/node_list.h"

#include <algorithm>

#include "core/catalogue/rings.h"
#include "service/cluster/health/modes.h"
#include "service/node/shard/options.h"

namespace asterias::node {
namespace {

constexpr double kSecondsOfAMove = 0.5;  // beside the time for its bytes

struct Held {
    uint64_t copies = 0, leads = 0, bytes = 0, sent = 0;
    double seconds = 0;  // to move the bytes that are not sent yet, at balance-rate
};

bool has_ring_at_rest(const catalogue::Keyspace& k) {
    return k.ring.next_owners == 0 &&
           std::ranges::count(k.ring.copies, catalogue::RingCopy::Standing::Member,
                              &catalogue::RingCopy::standing) == std::ssize(k.ring.copies);
}

Held held_by(const ClusterView& seen, NodeId node, const BalanceOptions& options) {
    Held held;
    const auto add_bytes = [&](GroupId group, uint64_t bytes, uint64_t sent) {
        held.bytes += bytes;
        held.sent += sent;
        if (const uint64_t rate = copy_rate_of(options, *seen.catalogue, group))
            held.seconds += static_cast<double>(bytes - sent) / static_cast<double>(rate);
    };
    for (const catalogue::Keyspace& k : seen.catalogue->keyspaces)
        for (const catalogue::RingCopy& copy : k.ring.copies) {
            if (copy.node != node) continue;
            ++held.copies;
            if (seen.ring_bytes.contains(copy.group()))
                add_bytes(copy.group(), seen.ring_bytes.at(copy.group()), 0);
        }
    for (const placement::Group& g : seen.view.groups) {
        const auto voter = std::ranges::find(g.voters, node, &placement::Voter::node);
        if (voter == g.voters.end()) continue;
        ++held.copies;
        held.leads += g.leader == node;
        if (voter->witness) continue;
        add_bytes(g.id, g.bytes, g.retiring == node ? std::min(g.sent, g.bytes) : 0);
    }
    return held;
}

admin::NodeList::Node node_row(const ClusterView& seen, const catalogue::Member& m,
                               const BalanceOptions& options) {
    const placement::Node& node = *seen.view.find(m.node);
    const Held held = held_by(seen, m.node, options);
    const bool drained = m.state == catalogue::NodeState::Draining && seen.agreed &&
                         is_empty(seen.view, m.node) && !has_ring_copy_on(*seen.catalogue, m.node);
    admin::NodeList::Node row{.node = m.node.value,
                              .state = std::string(drained ? "drained" : word_of(m.state)),
                              .up = node.up(),
                              .peer = m.peer.describe(),
                              .door = m.door.describe(),
                              .zone = m.zone,
                              .copies = held.copies,
                              .leads = held.leads,
                              .bytes = held.bytes};
    if (!node.up()) row.away_seconds = static_cast<uint64_t>(seen.away.at(m.node) / seconds(1));
    if (m.active() && node.presence != placement::Presence::Lost) return row;
    const auto moves = static_cast<double>(held.copies + held.leads);
    row.bytes_left = held.bytes - held.sent;
    row.seconds_left = static_cast<uint64_t>(held.seconds + moves * kSecondsOfAMove + 0.5);
    std::string stuck = obstacle(seen.view, m.node);
    if (stuck.empty()) stuck = ring_obstacle_on(*seen.catalogue, m.node, seen.nodes_up());
    if (!stuck.empty()) row.stuck = std::move(stuck);
    return row;
}

}  // namespace

std::string ring_obstacle_on(const catalogue::Catalogue& catalogue, NodeId node,
                             const std::vector<NodeId>& up) {
    for (const catalogue::Keyspace& k : catalogue.keyspaces)
        if (std::ranges::count(k.ring.copies, node, &catalogue::RingCopy::node) > 0)
            if (std::string stuck = ring_obstacle(catalogue, k, up); !stuck.empty()) return stuck;
    return {};
}

admin::NodeList node_list(const ClusterView& seen, const BalanceOptions& options) {
    admin::NodeList list;
    list.generation = seen.catalogue->generation;
    for (const catalogue::Member& member : seen.catalogue->nodes)
        list.nodes.push_back(node_row(seen, member, options));
    for (const placement::Group& g : seen.view.groups) {
        if (!g.leader) list.unled.push_back(g.name);
        if (g.pinned && g.id != kSystemGroup) list.pinned.push_back(g.name);
        if (const auto move = under_way(seen.view, g))
            list.moves.push_back(
                {g.name, describe(seen.view, *move), std::max(g.bytes, g.sent), g.sent});
    }
    placement::View view = seen.view;
    view.spread_copies = view.spread_leaders = options.spreads();
    const bool works = options.repairs() && check_changeable(*seen.catalogue);
    const auto next = works ? next_move(view) : std::nullopt;
    list.settled = !next && std::ranges::all_of(view.groups, [](const auto& g) {
        return g.leader && !g.changing && g.sent == 0;
    });
    list.settled &= std::ranges::all_of(seen.catalogue->keyspaces, has_ring_at_rest);
    if (next) list.next = describe(view, *next);
    return list;
}

}  // namespace asterias::node
