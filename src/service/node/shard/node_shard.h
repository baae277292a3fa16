// service/node/shard/node_shard.h: the part of a node that lives on one shard. It owns the parts
// below, passes each frame from another node to one of them, and runs them at every tick and turn.
// Groups live on shard (group mod shards). What arrives on another shard is passed on with
// Shard::submit.
#pragma once

#include "service/ap/coordinator.h"
#include "service/node/shard/replica_host.h"
#include "service/pubsub/hub.h"

namespace asterias::node {

class LinkCalls;
class ShardStream;

class NodeShard final : public rpc::Receiver, public pubsub::Outlet, public port::TurnHook {
public:
    // The references outlive the shard. See ShardContext.
    NodeShard(port::Shard& shard, const Identity& identity, CataloguePtr catalogue,
              const Options& options, port::Engine& engine, port::Engine* bulk_engine,
              const NodeShards& shards, NodeEvents& node, Registry& registry, Log log);
    ~NodeShard() override;

    // Replays the journal and opens the replicas of this shard.
    port::Task<Result<void>> open();
    // Listens and connects: from here on the node takes part.
    Result<void> start();
    port::Task<> close();

    const ShardContext& context() const { return context_; }
    port::Shard& shard() const { return context_.shard; }
    CatalogueFollower& catalogue() { return catalogue_; }
    ReplicaSet& replicas() { return replicas_; }
    Peers& peers() { return peers_; }
    PeerWatch& watch() { return watch_; }
    RaftTraffic& raft() { return raft_; }
    CommandTraffic& commands() { return commands_; }
    FeedTraffic& feed() { return feed_; }
    router::Router& router() { return router_; }
    rpc::Endpoint& endpoint() { return endpoint_; }
    pubsub::Hub& messages() { return messages_; }
    ap::Coordinator& rings() { return rings_; }
    LinkCalls& link_calls() { return *link_calls_; }
    ShardStream& stream() { return *stream_; }

    CataloguePtr known_catalogue() const { return catalogue_.known(); }
    catalogue::Settings settings_of(KeyspaceId keyspace) const {
        return catalogue_.settings_of(keyspace);
    }
    ShardStatus status(Listed listed = {}) const;
    void set_copy_rate(std::optional<uint64_t> rate) { host_.set_copy_rate(rate); }
    void set_agreed_time(kv::AgreedTime time, Instant at) { host_.set_agreed_time(time, at); }
    // While `nodes` is not empty, the leaders on this shard hand over to one of these nodes.
    void prefer_leaders(std::vector<NodeId> nodes) { better_leaders_ = std::move(nodes); }

private:
    // rpc::Receiver
    Result<void> authenticate(NodeId node, Incarnation start, std::string_view key) override {
        return peers_.authenticate(node, start, key);
    }
    Result<void> admit(const rpc::Peer& peer) override { return peers_.admit(peer); }
    Result<void> recognise(const rpc::Peer& peer,
                           const std::vector<Incarnation>& earlier) override {
        return peers_.recognise(peer, earlier);
    }
    uint64_t released_level() const override {
        return std::to_underlying(catalogue_.known()->level);
    }
    Refusal refuse_incarnation(NodeId node, Incarnation of_cluster) const override {
        return peers_.refuse_incarnation(node, of_cluster);
    }
    void on_disowned(NodeId by, std::string why) override;
    void on_frame(const rpc::Peer& from, rpc::Frame frame) override;
    void on_peer_up(const rpc::Peer& peer, bool outgoing) override;
    void on_peer_down(const rpc::Peer& peer, bool outgoing) override;
    // pubsub::Outlet
    bool send_pubsub(NodeId to, rpc::FrameBuilder frame) override;
    void reply_pubsub(rpc::LinkId link, rpc::FrameBuilder frame) override;
    pubsub::Hub& hub(ShardId shard) override { return context_.sibling(shard).messages_; }
    // port::TurnHook
    void on_turn_end() override;

    ap::Presence presence_of(const catalogue::RingCopy& copy) const;
    void tick();
    void on_catalogue(bool newer);
    bool is_idle() const {
        return replicas_.all_rest() && router_.in_flight() == 0 && !rings_.has_keyspaces();
    }
    void tick_at(Instant time);
    void receive_call(const rpc::Peer& from, const rpc::Frame& frame);

    port::Shard& shard_;
    ShardContext context_;
    CatalogueFollower catalogue_;
    Peers peers_;
    PeerWatch watch_;
    RaftTraffic raft_;
    CommandTraffic commands_;
    FeedTraffic feed_;
    ReplicaHost host_;
    ReplicaSet replicas_;
    router::Router router_;
    rpc::Endpoint endpoint_;
    pubsub::Hub messages_;
    txn::Coordinator coordinator_;
    ap::Coordinator rings_;
    const std::unique_ptr<LinkCalls> link_calls_;
    const std::unique_ptr<ShardStream> stream_;
    std::vector<NodeId> better_leaders_;
    port::TimerId ticker_;
    std::optional<Instant> usual_tick_;  // set while the next tick is put off beyond this time
    bool started_ = false, hooked_ = false;
    port::Scope scope_;  // its tasks refer to all of the above
};

}  // namespace asterias::node
