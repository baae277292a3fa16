#include "service/cluster/membership/replica_change.h"

#include <algorithm>

#include "base/check.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::node {
namespace {

constexpr uint8_t kWitness = 1, kForce = 2, kPlanned = 4;

}  // namespace

Bytes encode(const ReplicaChange& order) {
    wire::Writer out(64);
    out.u8(static_cast<uint8_t>(order.what)).bytes(order.keyspace);
    out.varint(order.node.value).varint(order.from.value);
    out.u8(static_cast<uint8_t>((order.witness ? kWitness : 0) | (order.force ? kForce : 0) |
                                (order.planned_for ? kPlanned : 0)));
    if (order.planned_for) out.varint(order.planned_for->value);
    return out.take();
}

Result<ReplicaChange> decode_replica_change(const Bytes& payload) {
    wire::Reader in(payload);
    ReplicaChange order;
    const uint8_t what = in.u8();
    order.keyspace = in.bytes().str();
    order.node = NodeId(in.varint());
    order.from = NodeId(in.varint());
    const uint8_t flags = in.u8();
    if (flags & kPlanned) order.planned_for = LogIndex(in.varint());
    if (!in.ok() || !in.at_end() || what < 1 || what > 5 || flags > (kWitness | kForce | kPlanned))
        return fail(Errc::Corrupt, "the order is invalid");
    order.what = static_cast<ReplicaChange::What>(what);
    order.witness = (flags & kWitness) != 0;
    order.force = (flags & kForce) != 0;
    return order;
}

Result<void> check(const ReplicaChange& order, const catalogue::Catalogue& catalogue) {
    const auto refuse = [](std::string why) { return fail(Errc::InvalidArgument, std::move(why)); };
    if (order.what == ReplicaChange::What::List) return {};
    if (!order.node && order.what != ReplicaChange::What::Transfer)
        return refuse("node is missing");
    if ((order.what == ReplicaChange::What::Replace) != (order.from != NodeId()))
        return refuse(
            "replace needs `from`, the node that loses its replica, and no other op takes it");
    if (order.force && order.what == ReplicaChange::What::Transfer)
        return refuse("transfer does not take force");
    if (order.witness && order.what != ReplicaChange::What::Add)
        return refuse("only add takes witness");
    for (NodeId node : {order.node, order.from})
        if (const auto member = member_named(catalogue, node); node && !member)
            return refuse(member.error().context);
    return {};
}

std::string describe(const ReplicaChange& order) {
    const std::string node = order.node ? "node " + to_string(order.node) : "the best other node";
    const std::string forced = order.force ? ", forced" : "";
    switch (order.what) {
        case ReplicaChange::What::Add:
            return "add " + node + (order.witness ? " as a witness" : "") + forced;
        case ReplicaChange::What::Remove:
            return "remove " + node + forced;
        case ReplicaChange::What::Replace:
            return "replace node " + to_string(order.from) + " with " + node + forced;
        case ReplicaChange::What::Transfer:
            return "transfer the leadership to " + node;
        case ReplicaChange::What::List:
            break;
    }
    return "list";
}

raft::Change change_of(const ReplicaChange& order) {
    switch (order.what) {
        case ReplicaChange::What::Add:
            return raft::AddReplica{order.node, order.witness};
        case ReplicaChange::What::Remove:
            return raft::RemoveReplica{order.node};
        case ReplicaChange::What::Replace:
            return raft::ReplaceReplica{order.from, order.node};
        case ReplicaChange::What::List:
        case ReplicaChange::What::Transfer:
            break;
    }
    CHECK(false, "only changes of members become one");
    return {};
}

admin::GroupMembers group_members(const replica::Status& group, const std::string& keyspace,
                                  NodeId leader, const Copies& copies) {
    const raft::Status& s = group.raft;
    const raft::Membership& m = s.membership;
    admin::GroupMembers out{
        .keyspace = keyspace,
        .group = group.group.value,
        .leader = leader.value,
        .term = s.term.value,
        .last = s.last.value,
        .settled = s.membership_committed && !m.joint() && !m.promote && !m.retire,
        .copies = copies.data,
        .wanted = copies.wanted,
        .promise = promise(copies),
        .bytes = group.bytes};
    const auto add = [&](const raft::Member& member, const char* role) {
        admin::GroupMembers::Member row{member.node.value, member.replica.value, role,
                                        member.witness};
        if (member.node == leader) {
            row.match = s.last.value;
            row.heard = true;
        }
        for (const auto& peer : s.peers) {
            if (peer.member.replica != member.replica) continue;
            row.match = peer.match.value;
            row.heard = peer.recently_heard;
            row.needs_snapshot = peer.needs_snapshot;
        }
        for (const auto& snapshot : group.snapshots)
            if (!snapshot.incoming && snapshot.peer == member.node)
                row.snapshot_bytes = snapshot.bytes;
        out.members.push_back(std::move(row));
    };
    for (const auto& member : m.voters)
        add(member, "voter");
    for (const auto& member : m.outgoing)
        if (std::find(m.voters.begin(), m.voters.end(), member) == m.voters.end())
            add(member, "leaving");
    for (const auto& member : m.learners)
        add(member, "learner");
    return out;
}

}  // namespace asterias::node
