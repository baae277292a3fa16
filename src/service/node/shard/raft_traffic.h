// service/node/shard/raft_traffic.h: carries Raft messages and snapshots between the replicas of
// this node and those of other nodes. What arrives goes to the shard of its group. Threading: its
// shard.
#pragma once

#include <map>

#include "service/node/shard/floods.h"
#include "service/node/shard/replica_set.h"

namespace asterias::node {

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
