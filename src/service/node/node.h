// service/node/node.h: a whole node: it finds its identity, and starts and stops its shards and its
// cluster services. The composition root (app, or the simulator's world) gives it its shards and
// its engine; everything else is the same code in both.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "service/cluster/access.h"
#include "service/cluster/calls.h"
#include "service/node/bootstrap.h"
#include "service/node/engines.h"

namespace asterias::names {
class Keeper;
class View;
}  // namespace asterias::names

namespace asterias::node {

class ClusterServices;
struct Certificate;

class Node final : public NodeEvents {
public:
    // `shards` outlive the node.
    Node(std::vector<port::Shard*> shards, Options options, EngineFactory engine,
         Registry& registry, Log log);
    ~Node() override;

    // On shard 0. Loads or makes the identity (founding, joining: waits for the others), opens
    // every shard and starts. After success router(i) may be used on shard i. Errors: NotFound (an
    // empty directory without `join`), Unavailable (another process holds the directory), Corrupt,
    // Conflict, Unsupported, Io (this directory cannot take part as it is: starting it again does
    // not help), or what listening says.
    port::Task<Result<void>> start();
    // The first part of start(), for a caller that needs the settings of the cluster before the
    // rest: loads or makes the identity. The node may be destroyed after it. Errors: as start().
    port::Task<Result<catalogue::ClusterSettings>> enter();
    // On shard 0. Orders that still look for a leader end soon, as Unavailable; none is carried any
    // more. Whoever waits for them before close() says this first.
    void give_up_orders();
    // On shard 0. Orderly stop. Destroy the node when the loops of its shards have ended: the last
    // instructions of a step may still run on another thread when this completes.
    port::Task<> close();

    // What a door needs; on that shard.
    execute::Strategy& strategy(ShardId shard) { return members_[shard.value]->router(); }
    names::View& names(ShardId shard);
    NodeShard& member(ShardId shard) { return *members_[shard.value]; }
    const Identity& identity() const { return identity_.get(); }
    bool started() const { return started_; }

    // On shard 0, before start(). `end` is called once, on shard 0, when this node must not go on,
    // with the reason for the operator; without it the reason goes to Shard::fatal. Errc::Closed
    // means that the node was removed from its cluster.
    void on_end(std::function<void(const Error&)> end) { identity_.on_end(std::move(end)); }

    // On shard 0, before start(). Called on shard 0 with each catalogue, from the start on.
    void on_settings(std::function<void(const catalogue::ClusterSettings&)> take) {
        take_settings_ = std::move(take);
    }
    // These three on shard 0, after a successful start().
    void tune(BalanceOptions balance);
    void set_networks(const Options& now);
    ClusterServices& cluster() { return *cluster_; }

    // On shard 0, before start(): who answers for the cursors that doors of this node gave.
    // NotFound: it is lost. What a cursor stands for is the doors' business.
    using CursorFound = std::move_only_function<void(Result<Bytes>)>;
    void on_cursor(std::function<void(uint64_t cursor, CursorFound found)> source) {
        cursors_ = std::move(source);
    }
    // On shard 0: for a part above the node that answers a call of its own.
    CallTable& calls() { return calls_; }
    // On shard 0, at any time: what the Redis port presents from now on.
    void set_certificate(Certificate certificate);
    // On shard 0: of a cursor that another node gave, one whose number ends in these `bits` bits.
    // Errors: NotFound (it is lost, or there is no such node), Unavailable.
    port::Task<Result<Bytes>> fetch_cursor(uint64_t node, int bits, uint64_t cursor);

    // Of the node's engine. On any shard, after a successful start().
    port::CacheUse cache_use() const;  // of the engine and the leaders together

private:
    void on_call(rpc::CallBody call, std::function<void(Result<Bytes>)> answer) override;
    void on_peer_start(NodeId node, Incarnation start) override;
    void on_disowned(NodeId by, std::string why) override;
    void on_held(GroupId group, ReplicaId replica,
                 std::function<void(Result<void>)> noted) override;
    void keep_catalogue(Bytes catalogue, std::function<void(Result<void>)> noted) override;
    void open_bulk_engine(Engines::Opened opened) override;
    void on_catalogue() override;
    void on_claim(GroupId group) override;
    void on_keyspace_wanted(kv::Facet facet) override;

    static Features gather_features();
    void open_names();
    port::Task<Result<void>> fit_journals(kv::Level level);
    port::Task<Result<void>> check_indexes();
    port::Task<Result<Bytes>> answer_cursor(Bytes payload);
    // Runs `step` for every shard, each on its own; the first error wins.
    enum class Step : uint8_t { Open, Start, Close };
    port::Task<Result<void>> on_every_shard(Step step);
    port::Task<> run_step(size_t i, Step step);
    void step_done(Result<void> result);

    std::vector<port::Shard*> shards_;
    Options options_;
    Registry& registry_;
    Log log_;
    std::unique_ptr<port::FileLock> lock_;
    std::unique_ptr<Engines> engines_;
    NodeShards members_;
    std::vector<std::unique_ptr<port::Scope>> scopes_;  // one per shard
    IdentityStore identity_;
    Bootstrap bootstrap_;
    CallTable calls_;
    ClusterAccess access_;
    std::unique_ptr<ClusterServices> cluster_;
    std::unique_ptr<names::Keeper> names_;
    port::Signal steps_changed_;
    size_t steps_left_ = 0;
    Result<void> steps_result_;
    std::function<void(const catalogue::ClusterSettings&)> take_settings_;
    std::function<void(uint64_t, CursorFound)> cursors_;
    bool started_ = false;
};

}  // namespace asterias::node
