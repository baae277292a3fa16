// service/node/shard/raft_traffic.h: carries Raft messages and snapshots between the replicas of
// this node and those of other nodes. What arrives goes to the shard of its group. Threading: its
// shard.
#pragma once

#include <map>

#include "base/ids.h"
#include "base/time.h"
#include "service/node/shard/replica_set.h"

namespace asterias::node {

// Finds the groups that send so many bytes that the entries of other groups would wait behind them
// on a connection. Pure.
class Floods {
public:
    // A group that sends kBytes within kPeriod counts as a flood for the next kHold.
    static constexpr size_t kBytes = size_t{1024} * 1024;
    static constexpr Duration kPeriod = milliseconds(100), kHold = seconds(2);

    // Counts bytes that the group sends now, and returns whether the group is a flood.
    bool add(GroupId group, size_t bytes, Instant now) {
        if (now >= period_ends_) {
            period_ends_ = now + kPeriod;
            std::erase_if(groups_, [now](const auto& one) { return one.second.until <= now; });
            for (auto& [id, sent] : groups_)
                sent.bytes = 0;
        }
        Sent& sent = groups_[group];
        if (sent.bytes += bytes; sent.bytes >= kBytes) sent.until = now + kHold;
        return now < sent.until;
    }

private:
    struct Sent {
        size_t bytes = 0;
        Instant until;
    };
    std::map<GroupId, Sent> groups_;
    Instant period_ends_;
};

class RaftTraffic {
public:
    // The arguments outlive this object.
    RaftTraffic(ShardContext& context, const CatalogueFollower& catalogue, ReplicaSet& replicas)
        : context_(context), shard_(context.shard), catalogue_(catalogue), replicas_(replicas) {}

    // To all other nodes if `to` is 0. The message waits for flush(), unless its frame is full.
    void send(NodeId to, GroupId group, const raft::Message& message);
    void flush();
    bool send_snapshot(NodeId to, const replica::SnapshotMessage& message);
    void send_snapshot_reply(NodeId to, const replica::SnapshotReply& reply);

    void receive(NodeId from, Bytes&& body);
    void receive_snapshot(NodeId from, const Bytes& body);
    void receive_snapshot_reply(const Bytes& body);

private:
    rpc::Lane lane_of(NodeId to, GroupId group, const raft::Message& message);
    void deliver(NodeId from, const raft::Message& message, GroupId group);

    ShardContext& context_;
    port::Shard& shard_;
    const CatalogueFollower& catalogue_;
    ReplicaSet& replicas_;
    std::map<std::pair<NodeId, rpc::Lane>, rpc::LinkedFrame> out_;  // of this turn
    Floods floods_;
};

}  // namespace asterias::node
