// service/node/shard/feed_traffic.h: carries the subscription channel of this shard to the leaders,
// on this node or another one, and their events back. Threading: its shard.
#pragma once

#include "service/feed/channel.h"
#include "service/node/shard/peers.h"
#include "service/node/shard/replica_set.h"

namespace asterias::node {

class FeedTraffic final : private feed::Outlet {
public:
    // The arguments outlive this object.
    FeedTraffic(ShardContext& context, const CatalogueFollower& catalogue, ReplicaSet& replicas,
                const Peers& peers);

    feed::Channel& channel() { return channel_; }
    void follow_catalogue();
    void receive(const rpc::Peer& from, const Bytes& body);
    // From a leader on this shard.
    void reply(const replica::Origin& to, const feed::Message& message);
    // Gives the channel what leaders on this node have sent to it.
    void deliver();
    bool has_work() const { return !inbox_.empty() || channel_.has_work(); }

private:
    bool send_feed(NodeId to, const feed::Message& message) override;
    NodeId leader_of(GroupId group) const override { return context_.router.leader_of(group); }

    void to_leader(NodeId node, const replica::Origin& from, feed::Message message);
    Bytes frame_of(const feed::Message& message) const;

    ShardContext& context_;
    const CatalogueFollower& catalogue_;
    ReplicaSet& replicas_;
    const Peers& peers_;
    feed::Channel channel_;
    std::vector<feed::Message> inbox_;
};

}  // namespace asterias::node
