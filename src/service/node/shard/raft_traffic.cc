#include "service/node/shard/raft_traffic.h"

#include "service/node/shard/node_shard.h"

namespace asterias::node {

void RaftTraffic::send(NodeId to, GroupId group, const raft::Message& message) {
    if (!to) {
        for (const catalogue::Member& member : catalogue_.known()->nodes)
            if (member.node != context_.identity.node) send(member.node, group, message);
        return;
    }
    const rpc::Lane lane = lane_of(to, group, message);
    rpc::LinkedFrame& frame = out_.try_emplace({to, lane}).first->second;
    replica::write_message(frame.body(), group, message);
    // A large entry ends its frame, so that the receiver can keep the frame in place of a copy.
    if (frame.body_bytes() >= rpc::kBodyBytesGoal / 4) {
        context_.endpoint.send(to, lane, rpc::FrameType::Raft, std::span(&frame, 1));
        out_.erase({to, lane});
    }
}

// Votes and heartbeats decide who leads, so they never wait behind entries. The entries of a group
// change their lane seldom, because they may then arrive out of order and be sent again.
rpc::Lane RaftTraffic::lane_of(NodeId to, GroupId group, const raft::Message& message) {
    if (std::holds_alternative<raft::AppendReply>(message.body)) return rpc::Lane::Normal;
    const auto* append = std::get_if<raft::AppendRequest>(&message.body);
    if (!append) return rpc::Lane::Heartbeat;
    size_t bytes = 0;
    for (const wire::Entry& entry : append->entries)
        bytes += entry.payload.size();
    const bool is_bulk =
        replicas_.is_bulk(group) || floods_.add(group, bytes, shard_.clock().now());
    return is_bulk && context_.endpoint.has_bulk_lane(to) ? rpc::Lane::Bulk : rpc::Lane::Normal;
}

void RaftTraffic::flush() {
    for (auto& [key, frame] : out_)
        context_.endpoint.send(key.first, key.second, rpc::FrameType::Raft, std::span(&frame, 1));
    out_.clear();
}

void RaftTraffic::receive(NodeId from, Bytes&& body) {
    wire::Reader in(std::move(body));
    while (in.ok() && !in.at_end()) {
        replica::GroupMessage m;
        if (!replica::read_message(in, m)) continue;
        const ShardId home = context_.home_of(m.group);
        if (home == shard_.id())
            deliver(from, m.message, m.group);
        else
            shard_.submit(home, [s = &context_.sibling(home), from, m = std::move(m)] {
                s->raft().deliver(from, m.message, m.group);
            });
    }
    if (!in.ok()) context_.bad_bodies.add();
}

void RaftTraffic::deliver(NodeId from, const raft::Message& message, GroupId group) {
    if (replica::Replica* replica = replicas_.find(group)) {
        const bool of_a_leader = std::holds_alternative<raft::AppendRequest>(message.body) ||
                                 std::holds_alternative<raft::Heartbeat>(message.body);
        // Of two numbers that were given to one life the later is higher; of two lives nothing
        // follows.
        const bool of_this_life =
            raft::life_of(message.to) == life_of(context_.identity.incarnation);
        if (of_a_leader && of_this_life && message.to > replica->self())
            return replica->superseded();
        if (message.to) return replica->receive(from, message);
        raft::Message asked = message;  // whoever it is
        asked.to = replica->self();
        return replica->receive(from, asked);
    }
    if (message.to) replicas_.create_if_new(group, message.to);
}

bool RaftTraffic::send_snapshot(NodeId to, const replica::SnapshotMessage& message) {
    rpc::LinkedFrame frame;
    replica::write_snapshot(frame.body(), message);
    return context_.endpoint.send(to, rpc::Lane::Bulk, rpc::FrameType::Snapshot,
                                  std::span(&frame, 1));
}

void RaftTraffic::send_snapshot_reply(NodeId to, const replica::SnapshotReply& reply) {
    rpc::FrameBuilder b;
    replica::write_snapshot_reply(b.body(), reply);
    context_.endpoint.send(to, rpc::Lane::Normal, rpc::FrameType::SnapshotReply,
                           b.finish(context_.endpoint.header(rpc::FrameType::SnapshotReply)));
}

void RaftTraffic::receive_snapshot(NodeId from, const Bytes& body) {
    auto message = replica::read_snapshot(body);
    if (!message) return context_.bad_bodies.add();
    const ShardId home = context_.home_of(message->group);
    const auto hand_over = [from](NodeShard& s, replica::SnapshotMessage m) {
        if (auto* replica = s.replicas().find(m.group))
            replica->receive_snapshot(from, std::move(m));
    };
    if (home == shard_.id()) return hand_over(context_.sibling(home), std::move(*message));
    shard_.submit(home, [s = &context_.sibling(home), hand_over,
                         m = std::move(*message)]() mutable { hand_over(*s, std::move(m)); });
}

void RaftTraffic::receive_snapshot_reply(const Bytes& body) {
    auto reply = replica::read_snapshot_reply(body);
    if (!reply) return context_.bad_bodies.add();
    const ShardId home = context_.home_of(reply->group);
    const auto hand_over = [](NodeShard& s, const replica::SnapshotReply& r) {
        if (auto* replica = s.replicas().find(r.group)) replica->receive_snapshot_reply(r);
    };
    if (home == shard_.id()) return hand_over(context_.sibling(home), *reply);
    shard_.submit(home, [s = &context_.sibling(home), hand_over, r = std::move(*reply)] {
        hand_over(*s, r);
    });
}

}  // namespace asterias::node
