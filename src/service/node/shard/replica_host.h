// service/node/shard/replica_host.h: what the replicas of a shard ask of that shard. Threading: its
// shard.
#pragma once

#include "service/node/shard/command_traffic.h"
#include "service/node/shard/feed_traffic.h"
#include "service/node/shard/peer_watch.h"
#include "service/node/shard/raft_traffic.h"
#include "service/pubsub/messages.h"
#include "service/transaction/coordinator.h"

namespace asterias::node {

class ReplicaHost final : public replica::Host {
public:
    // The arguments outlive this object.
    ReplicaHost(const ShardContext& context, CatalogueFollower& catalogue, ReplicaSet& replicas,
                RaftTraffic& raft, CommandTraffic& commands, pubsub::Messages& messages,
                FeedTraffic& feed, PeerWatch& watch, txn::Coordinator& coordinator)
        : context_(context),
          self_(context.identity.node),
          catalogue_(catalogue),
          replicas_(replicas),
          raft_(raft),
          commands_(commands),
          messages_(messages),
          feed_(feed),
          watch_(watch),
          coordinator_(coordinator),
          copy_rate_(context.options.balance.rate) {}

    void set_copy_rate(std::optional<uint64_t> rate) { copy_rate_ = rate; }
    // `time` held at the instant `at`.
    void set_agreed_time(kv::AgreedTime time, Instant at) {
        agreed_time_ = time;
        agreed_at_ = at;
    }

private:
    void send(NodeId to, GroupId group, const raft::Message& message) override {
        raft_.send(to, group, message);
    }
    bool send_snapshot(NodeId to, const replica::SnapshotMessage& message) override {
        return raft_.send_snapshot(to, message);
    }
    void send_snapshot_reply(NodeId to, const replica::SnapshotReply& reply) override {
        raft_.send_snapshot_reply(to, reply);
    }
    void answer(GroupId group, const replica::Origin& origin, replica::Answer answer) override {
        commands_.answer(group, origin, std::move(answer));
    }
    bool has_room(const replica::Origin& origin) const override {
        return commands_.has_room(origin);
    }
    void send_feed(const replica::Origin& to, const feed::Message& message) override {
        feed_.reply(to, message);
    }
    void on_leader(GroupId group, NodeId leader, Term) override {
        commands_.on_leader(group, leader);
    }
    void wake(GroupId group) override { replicas_.wake(group); }
    void on_removed(GroupId group) override { replicas_.remove(group); }
    void on_stopped(GroupId) override { watch_.note_fault(); }
    void on_watched(GroupId, const Bytes& record, LogIndex) override {
        catalogue_.on_record(record);
    }
    void on_doubt(GroupId group, const txn::Unfinished& transaction) override {
        coordinator_.resolver().on_doubt(group, transaction);
    }
    void ask_leader(GroupId group, kv::Command command,
                    std::function<void(replica::Replica&, const execute::Outcome&)> done) override {
        context_.router.execute_in(
            group, {std::move(command), {}, seconds(1), {}},
            [this, group, done = std::move(done)](const execute::Outcome& outcome) {
                if (replica::Replica* replica = replicas_.find(group)) done(*replica, outcome);
            });
    }
    void on_claim(GroupId group) override {
        context_.shard.submit(ShardId(0), [&node = context_.node, group] { node.on_claim(group); });
    }
    static pubsub::Kind kind_of(const kv::Published& message) {
        return message.to_shard_channel ? pubsub::Kind::Shard : pubsub::Kind::Channel;
    }
    void publish(const kv::Published& message) override {
        messages_.publish({kind_of(message), message.channel, message.payload}, [](uint64_t) {});
    }
    execute::ScriptGateway* script_gateway() const override {
        return *context_.router.script_gateway;
    }
    NodeId self() const override { return self_; }
    std::optional<uint64_t> copy_rate() const override { return copy_rate_; }
    // The monotonic clock carries the bounds on, so a jump of the wall clock does not move them.
    // The earliest time stops when the last comparison is a minute old.
    kv::AgreedTime agreed_time() const override {
        if (agreed_time_.earliest_ms == 0) return agreed_time_;
        const int64_t age_ms = (context_.shard.clock().now() - agreed_at_) / milliseconds(1);
        return {agreed_time_.earliest_ms + std::min<int64_t>(age_ms, 60'000),
                agreed_time_.latest_ms + age_ms};
    }
    kv::Level level() const override { return catalogue_.known()->level; }
    CataloguePtr known_catalogue() const override { return catalogue_.known(); }
    catalogue::Settings settings(GroupId group) const override {
        return group == kSystemGroup ? catalogue::Settings{}
                                     : catalogue_.settings_of(catalogue::keyspace_of(group));
    }

    const ShardContext& context_;
    const NodeId self_;
    CatalogueFollower& catalogue_;
    ReplicaSet& replicas_;
    RaftTraffic& raft_;
    CommandTraffic& commands_;
    pubsub::Messages& messages_;
    FeedTraffic& feed_;
    PeerWatch& watch_;
    txn::Coordinator& coordinator_;
    std::optional<uint64_t> copy_rate_;
    kv::AgreedTime agreed_time_{0, 0};
    Instant agreed_at_{};
};

}  // namespace asterias::node
