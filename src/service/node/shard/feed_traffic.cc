#include "service/node/shard/feed_traffic.h"

#include "service/node/shard/node_shard.h"

namespace asterias::node {

FeedTraffic::FeedTraffic(ShardContext& context, const CatalogueFollower& catalogue,
                         ReplicaSet& replicas, const Peers& peers)
    : context_(context),
      catalogue_(catalogue),
      replicas_(replicas),
      peers_(peers),
      channel_(context.shard, *this, context.registry) {
    follow_catalogue();
}

void FeedTraffic::follow_catalogue() {
    const catalogue::Catalogue& known = *catalogue_.known();
    std::vector<NodeId> nodes{context_.identity.node};
    for (const catalogue::Member& member : known.nodes)
        if (member.node != nodes.front()) nodes.push_back(member.node);
    channel_.set_layout({routes_of(known), known}, std::move(nodes),
                        known.level >= kv::Level::Feed);
}

Bytes FeedTraffic::frame_of(const feed::Message& message) const {
    const Bytes body = encode(message);
    rpc::FrameBuilder frame(body.size());
    frame.body().raw(body.view());
    return frame.finish(context_.endpoint.header(rpc::FrameType::Feed));
}

bool FeedTraffic::send_feed(NodeId to, const feed::Message& message) {
    if (to == context_.identity.node) {
        const ShardId here = context_.shard.id();
        to_leader(to, {here, 0, here.value}, message);
        return true;
    }
    const auto lane = peers_.is_relayed(to) ? rpc::Lane::Relay : rpc::Lane::Normal;
    if (context_.endpoint.send(to, lane, rpc::FrameType::Feed, frame_of(message))) return true;
    context_.endpoint.relay(to);
    return false;
}

void FeedTraffic::receive(const rpc::Peer& from, const Bytes& body) {
    auto message = feed::decode_message(body);
    if (!message) return context_.bad_bodies.add();
    if (!message->is_for_leader()) return channel_.receive(std::move(*message));
    to_leader(from.node, {context_.shard.id(), from.link.value, from.shard.value},
              std::move(*message));
}

void FeedTraffic::to_leader(NodeId node, const replica::Origin& from, feed::Message message) {
    const ShardId home = context_.home_of(message.group);
    if (home != context_.shard.id())
        return context_.shard.submit(home, [shard = &context_.sibling(home), node, from,
                                            passed = std::move(message)]() mutable {
            shard->feed().to_leader(node, from, std::move(passed));
        });
    if (replica::Replica* replica = replicas_.find(message.group))
        return replica->receive_feed(node, from, std::move(message));
    reply(from, {message.group, message.stream, feed::Lost{leader_of(message.group)}});
}

void FeedTraffic::reply(const replica::Origin& to, const feed::Message& message) {
    if (to.shard != context_.shard.id())
        return context_.shard.submit(to.shard, [shard = &context_.sibling(to.shard), to, message] {
            shard->feed().reply(to, message);
        });
    if (to.link == 0) return inbox_.push_back(message);
    context_.endpoint.reply(rpc::LinkId(to.link), rpc::FrameType::Feed, frame_of(message));
}

void FeedTraffic::deliver() {
    if (inbox_.empty()) return;
    for (feed::Message& message : std::exchange(inbox_, {}))
        channel_.receive(std::move(message));
}

}  // namespace asterias::node
