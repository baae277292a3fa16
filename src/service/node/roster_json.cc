// The arguments and the answer of /v1/node.
#include <algorithm>
#include <charconv>

#include "service/node/json.h"
#include "service/node/roster.h"

namespace asterias::node {
namespace {

constexpr double kSecondsOfAMove = 0.5;  // beside the time for its bytes

struct Held {
    uint64_t copies = 0, leads = 0, bytes = 0, sent = 0;
};

Held held_by(const placement::View& view, NodeId node) {
    Held held;
    for (const placement::Group& g : view.groups) {
        const auto voter = std::ranges::find(g.voters, node, &placement::Voter::node);
        if (voter == g.voters.end()) continue;
        ++held.copies;
        held.leads += g.leader == node;
        if (voter->witness) continue;
        held.bytes += g.bytes;
        if (g.retiring == node) held.sent += std::min(g.sent, g.bytes);
    }
    return held;
}

std::string node_json(const ClusterView& seen, const catalogue::Member& m, uint64_t rate) {
    const placement::Node& node = *seen.view.find(m.node);
    const Held held = held_by(seen.view, m.node);
    const bool drained =
        m.state == catalogue::NodeState::Draining && seen.agreed && is_empty(seen.view, m.node);
    std::string out = "{\"node\":" + number(m.node.value) +
                      ",\"state\":" + quoted(drained ? "drained" : word_of(m.state)) +
                      ",\"up\":" + boolean(node.up()) + ",\"peer\":" + quoted(m.peer.describe()) +
                      ",\"door\":" + quoted(m.door.describe()) + ",\"zone\":" + quoted(m.zone) +
                      ",\"copies\":" + number(held.copies) + ",\"leads\":" + number(held.leads) +
                      ",\"bytes\":" + number(held.bytes);
    if (!node.up())
        out +=
            ",\"away_seconds\":" + number(static_cast<uint64_t>(seen.away.at(m.node) / seconds(1)));
    if (m.active() && node.presence != placement::Presence::Lost) return out + "}";
    const uint64_t left = held.bytes - held.sent;
    const auto moves = static_cast<double>(held.copies + held.leads);
    out += ",\"bytes_left\":" + number(left) + ",\"seconds_left\":" +
           number((rate ? left / rate : 0) + static_cast<uint64_t>(moves * kSecondsOfAMove + 0.5));
    if (const std::string stuck = obstacle(seen.view, m.node); !stuck.empty())
        out += ",\"stuck\":" + quoted(stuck);
    return out + "}";
}

}  // namespace

std::string nodes_json(const ClusterView& seen, const BalanceOptions& options) {
    std::vector<std::string> nodes, moves, pinned, unled;
    for (const catalogue::Member& member : seen.catalogue->nodes)
        nodes.push_back(node_json(seen, member, options.rate));
    for (const placement::Group& g : seen.view.groups) {
        if (!g.leader) unled.push_back(quoted(g.name));
        if (g.pinned && g.id != kSystemGroup) pinned.push_back(quoted(g.name));
        if (const auto move = under_way(seen.view, g))
            moves.push_back("{\"keyspace\":" + quoted(g.name) +
                            ",\"what\":" + quoted(describe(seen.view, *move)) +
                            ",\"bytes\":" + number(std::max(g.bytes, g.sent)) +
                            ",\"sent\":" + number(g.sent) + "}");
    }
    placement::View view = seen.view;
    view.spread_copies = view.spread_leaders = options.spreads();
    const bool works = options.repairs() && check_changeable(*seen.catalogue);
    const auto next = works ? next_move(view) : std::nullopt;
    const bool settled = !next && std::ranges::all_of(view.groups, [](const auto& g) {
        return g.leader && !g.changing;
    });
    return "{\"generation\":" + number(seen.catalogue->generation) +
           ",\"settled\":" + boolean(settled) +
           ",\"next\":" + quoted(next ? describe(view, *next) : "") +
           ",\"pinned\":" + array(pinned) + ",\"unled\":" + array(unled) +
           ",\"moves\":" + array(moves) + ",\"nodes\":" + array(nodes) + "}";
}

Result<NodeOrder> node_order_of(std::map<std::string, std::string> query, bool change) {
    using What = NodeOrder::What;
    const auto refuse = [](std::string why) { return fail(Errc::InvalidArgument, std::move(why)); };
    if (!change) return NodeOrder{};
    const std::map<std::string, What> ops{{"drain", What::Drain},
                                          {"remove", What::Remove},
                                          {"cancel", What::Cancel},
                                          {"move", What::Move}};
    const auto op = ops.find(query["op"]);
    if (op == ops.end())
        return refuse("op must be drain, remove, cancel or move, not '" + query["op"] + "'");
    NodeOrder order{.what = op->second, .force = query["force"] == "1"};
    const std::string& text = query["node"];
    const auto [end, ec] =
        std::from_chars(text.data(), text.data() + text.size(), order.node.value);
    if (ec != std::errc() || end != text.data() + text.size())
        return refuse("'" + text + "' is not the number of a node. Run asterias node list");
    if (order.what == What::Move) order.to = TRY(peer_address_of(query["to"], 0));
    return order;
}

}  // namespace asterias::node
