#include "service/node/orders.h"

#include <algorithm>

#include "base/check.h"
#include "service/node/json.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::node {
namespace {

constexpr uint8_t kWitness = 1, kForce = 2, kPlanned = 4;

}  // namespace

Bytes encode(const Order& order) {
    wire::Writer out(64);
    out.u8(static_cast<uint8_t>(order.what)).bytes(order.keyspace);
    out.varint(order.node.value).varint(order.from.value);
    out.u8(static_cast<uint8_t>((order.witness ? kWitness : 0) | (order.force ? kForce : 0) |
                                (order.planned_for ? kPlanned : 0)));
    if (order.planned_for) out.varint(order.planned_for->value);
    return out.take();
}

Result<Order> decode_order(const Bytes& payload) {
    wire::Reader in(payload);
    Order order;
    const uint8_t what = in.u8();
    order.keyspace = in.bytes().str();
    order.node = NodeId(in.varint());
    order.from = NodeId(in.varint());
    const uint8_t flags = in.u8();
    if (flags & kPlanned) order.planned_for = LogIndex(in.varint());
    if (!in.ok() || !in.at_end() || what < 1 || what > 5 || flags > (kWitness | kForce | kPlanned))
        return fail(Errc::Corrupt, "the order is invalid");
    order.what = static_cast<Order::What>(what);
    order.witness = (flags & kWitness) != 0;
    order.force = (flags & kForce) != 0;
    return order;
}

Result<Order::What> what_of(const std::string& word) {
    if (word == "add") return Order::What::Add;
    if (word == "remove") return Order::What::Remove;
    if (word == "replace") return Order::What::Replace;
    if (word == "transfer") return Order::What::Transfer;
    return fail(Errc::InvalidArgument,
                "op must be add, remove, replace or transfer, not '" + word + "'");
}

Result<void> check(const Order& order, const catalogue::Catalogue& catalogue) {
    const auto refuse = [](std::string why) { return fail(Errc::InvalidArgument, std::move(why)); };
    if (order.what == Order::What::List) return {};
    if (!order.node && order.what != Order::What::Transfer) return refuse("node is missing");
    if ((order.what == Order::What::Replace) != (order.from != NodeId()))
        return refuse(
            "replace needs `from`, the node that loses its copy, and no other op takes it");
    if (order.force && order.what == Order::What::Transfer)
        return refuse("transfer does not take force");
    if (order.witness && order.what != Order::What::Add) return refuse("only add takes witness");
    for (NodeId node : {order.node, order.from})
        if (const auto member = member_named(catalogue, node); node && !member)
            return refuse(member.error().context);
    return {};
}

std::string describe(const Order& order) {
    const std::string node = order.node ? "node " + to_string(order.node) : "the best other node";
    const std::string forced = order.force ? ", forced" : "";
    switch (order.what) {
        case Order::What::Add:
            return "add " + node + (order.witness ? " as a witness" : "") + forced;
        case Order::What::Remove:
            return "remove " + node + forced;
        case Order::What::Replace:
            return "replace node " + to_string(order.from) + " with " + node + forced;
        case Order::What::Transfer:
            return "transfer the leadership to " + node;
        case Order::What::List:
            break;
    }
    return "list";
}

raft::Change change_of(const Order& order) {
    switch (order.what) {
        case Order::What::Add:
            return raft::AddReplica{order.node, order.witness};
        case Order::What::Remove:
            return raft::RemoveReplica{order.node};
        case Order::What::Replace:
            return raft::ReplaceReplica{order.from, order.node};
        case Order::What::List:
        case Order::What::Transfer:
            break;
    }
    CHECK(false, "only changes of members become one");
    return {};
}

std::string members_json(const replica::Status& g, const std::string& keyspace, NodeId leader,
                         const Copies& copies) {
    const raft::Status& s = g.raft;
    const raft::Membership& m = s.membership;
    const bool settled = s.membership_committed && !m.joint() && !m.promote && !m.retire;
    std::string out = "{\"keyspace\":" + quoted(keyspace) + ",\"group\":" + number(g.group.value) +
                      ",\"leader\":" + number(leader.value) + ",\"term\":" + number(s.term.value) +
                      ",\"last\":" + number(s.last.value) + ",\"settled\":" + boolean(settled) +
                      ",\"copies\":" + number(copies.data) +
                      ",\"wanted\":" + number(copies.wanted) + ",\"promise\":[";
    for (const auto& sentence : promise(copies))
        out += (out.back() == '[' ? "" : ",") + quoted(sentence);
    out += "]" + (g.bytes ? ",\"bytes\":" + number(*g.bytes) : "") + ",\"members\":[";
    bool first = true;
    const auto add = [&](const raft::Member& member, const char* role) {
        out += (std::exchange(first, false) ? "" : ",") + std::string("{\"node\":") +
               number(member.node.value) + ",\"replica\":" + number(member.replica.value) +
               ",\"role\":" + quoted(role) + ",\"witness\":" + boolean(member.witness);
        if (member.node == leader) out += ",\"match\":" + number(s.last.value) + ",\"heard\":true";
        for (const auto& peer : s.peers)
            if (peer.member.replica == member.replica)
                out += ",\"match\":" + number(peer.match.value) +
                       ",\"heard\":" + boolean(peer.recently_heard) +
                       ",\"needs_snapshot\":" + boolean(peer.needs_snapshot);
        for (const auto& snapshot : g.snapshots)
            if (!snapshot.incoming && snapshot.peer == member.node)
                out += ",\"snapshot_bytes\":" + number(snapshot.bytes);
        out += "}";
    };
    for (const auto& member : m.voters)
        add(member, "voter");
    for (const auto& member : m.outgoing)
        if (std::find(m.voters.begin(), m.voters.end(), member) == m.voters.end())
            add(member, "leaving");
    for (const auto& member : m.learners)
        add(member, "learner");
    return out + "]}";
}

}  // namespace asterias::node
