// service/node/node.h: a whole node: who it is, how it is born or joins, its shards, its status.
// The composition root (app, or the simulator's world) gives it its shards and its engine;
// everything else is the same code in both.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "service/node/balancer.h"
#include "service/node/checks.h"
#include "service/node/gossip.h"
#include "service/node/keyspace_orders.h"
#include "service/node/keyspaces.h"
#include "service/node/mover.h"
#include "service/node/node_shard.h"
#include "service/node/orders.h"
#include "service/node/roster.h"

namespace asterias::node {

// Makes the engine once the node knows who it is (the directory is there by then).
using EngineFactory = std::function<Result<std::unique_ptr<port::Engine>>(std::string directory)>;

// Writes a founder's identity into an empty directory; Errc::AlreadyExists if a node lives there.
port::Task<Result<void>> init(port::Shard& shard, std::string directory, uint32_t expected_nodes,
                              std::vector<std::string> keyspaces, uint32_t shards);

// What start() says of an empty directory: both ways out.
std::string nobody_lives_in(const std::string& directory);

class Node : public CallHandler {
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
    NodeShard& member(ShardId shard) { return *members_[shard.value]; }
    const Identity& identity() const { return identity_; }
    bool started() const { return started_; }

    // On shard 0, before start(). `end` is called once, on shard 0, when this node must not go on,
    // with the reason for the operator; without it the reason goes to Shard::fatal. Errc::Closed
    // means that the node was removed from its cluster.
    void on_end(std::function<void(const Error&)> end) { end_ = std::move(end); }

    // On shard 0, before start(). Called on shard 0 with each catalogue, from the start on.
    void on_settings(std::function<void(const catalogue::ClusterSettings&)> take) {
        take_settings_ = std::move(take);
    }
    // These three on shard 0, after a successful start().
    void tune(BalanceOptions balance);
    ClusterAccess& access() { return access_; }
    Roster& roster() { return *roster_; }

    // On shard 0, before start(): who answers for the cursors that doors of this node gave.
    // NotFound: it is lost. What a cursor stands for is the doors' business.
    using CursorFound = std::move_only_function<void(Result<Bytes>)>;
    void on_cursor(std::function<void(uint64_t cursor, CursorFound found)> source) {
        cursors_ = std::move(source);
    }
    // On shard 0: what answers the call `sample`, which dashboards send.
    using Reporter = std::function<port::Task<Bytes>(const Bytes& payload)>;
    void on_sample(Reporter reporter) { reporter_ = std::move(reporter); }
    // On shard 0, at any time: what the Redis port presents from now on.
    void set_certificate(Certificate certificate) { certificate_ = std::move(certificate); }
    // On shard 0: of a cursor that another node gave, one whose number ends in these `bits` bits.
    // Errors: NotFound (it is lost, or there is no such node), Unavailable.
    port::Task<Result<Bytes>> fetch_cursor(uint64_t node, int bits, uint64_t cursor);

    // On shard 0; asks every shard.
    port::Task<std::vector<ShardStatus>> status() { return access_.status(); }
    // For GET /livez: have all event loops taken a turn, asked now? And for GET /readyz: that, and
    // would this node serve a client now: every keyspace is asked for, by one small read of its
    // leader. On shard 0, after a successful start().
    port::Task<std::vector<Check>> live();
    port::Task<std::vector<Check>> ready();
    // For `asterias status --json` and GET /status.
    port::Task<std::string> status_json();
    // Of the node's engine. On any shard, after a successful start().
    port::CacheUse cache_use() const;  // of the engine and the leaders together
    // For `asterias why`: what is not as it should be, as all nodes that answer see it. `keyspace`:
    // only of that one, and of nodes as a whole; empty: all. NotFound: there is none of that name.
    port::Task<Result<std::string>> why_json(std::string keyspace);

    // For `asterias replica`: carried to the leader of the group. A JSON text: of List,
    // members_json() of one keyspace or of all
    // ({"groups":[..],"not_asked":[{"of":..,"error":..}]}); else {"done":..,"warning":..}, false:
    // it goes on, and List shows how far it is. Errors: InvalidArgument, NotFound (keyspace),
    // Conflict (refused, with the way out), Unavailable and Limit (certainly not done; later it may
    // be), Timeout, Closed (it may go on).
    port::Task<Result<std::string>> order(Order order);
    // For `asterias keyspace`. A JSON text: of List and Describe keyspaces_json(); else
    // {"id":..,"done":..}, false: it goes on, and List shows how far it is. Errors:
    // InvalidArgument, NotFound, Conflict (refused, with the way out), Limit, Unavailable (it may
    // have been taken, List shows it), Closed.
    port::Task<Result<std::string>> order_keyspace(KeyspaceOrder order);
    // For `asterias upgrade`: which level the cluster has, and which each node knows; `finalize`:
    // the newest one is released, if every node knows it. A JSON text:
    // {"level":..,"newest":..,"finalized":..,
    //  "nodes":[{"node":..,"knows":..}|{"node":..,"error":..}]}
    // Errors: Conflict (a node is not that far), Unavailable, Closed.
    port::Task<Result<std::string>> upgrade(bool finalize);
    // Where operators reach the nodes that are connected to this one, and it: for who asks on when
    // this one is gone. {"nodes":[{"node":..,"http":"HOST:PORT"}]}
    port::Task<std::string> nodes_json();

private:
    void on_call(rpc::CallBody call, std::function<void(Result<Bytes>)> answer) override;
    port::Task<> answer_call(rpc::CallBody call, std::function<void(Result<Bytes>)> answer);
    void on_peer_start(NodeId node, Incarnation start) override;
    void on_disowned(NodeId by, std::string why) override;
    void on_held(GroupId group, ReplicaId replica,
                 std::function<void(Result<void>)> noted) override;
    void keep_catalogue(Bytes catalogue, std::function<void(Result<void>)> noted) override;
    void on_catalogue() override;
    Result<Bytes> on_join(const Bytes& payload);
    // replace.cc
    port::Task<Result<void>> expect_gone(NodeId node);
    port::Task<Result<Bytes>> on_seen(Bytes payload);
    port::Task<Result<Bytes>> on_place(Bytes payload);
    port::Task<Result<Incarnation>> last_start_of(NodeId node);
    // A life in the place of a lost directory, and who asked for it.
    struct Offer {
        Incarnation before;
        uint64_t nonce = 0;
        bool operator==(const Offer&) const = default;
    };
    port::Task<Result<void>> note_place(NodeId node, Offer offer);
    port::Task<Result<void>> note_at_majority(NodeId node, Offer offer);
    port::Task<Result<Joined>> give_place(JoinRequest request);
    std::string fenced_text() const;
    // carry.cc
    struct Work;
    port::Task<> work_on(std::shared_ptr<Work> work, GroupId group, Order order);
    port::Task<Result<std::string>> order_here(Order order);
    port::Task<Result<std::string>> carry(Order order);
    port::Task<Result<std::string>> carry_by_hand(Order order);
    port::Task<std::string> list_all();
    port::Task<> list_one(Order order, Result<std::string>* out, size_t* left,
                          port::Signal* changed);
    Result<GroupId> group_named(const std::string& keyspace) const;
    const catalogue::Catalogue& keyspaces() const { return *members_[0]->known_catalogue(); }
    // upgrade.cc
    port::Task<Result<void>> check_indexes();
    // clocks.cc
    port::Task<std::optional<Duration>> ask_clock(catalogue::Member member);
    port::Task<> mind_clocks();
    void heed_clocks(Clocks clocks);
    // keyspace_orders.cc
    Result<catalogue::Catalogue> wished(const KeyspaceOrder& order, const catalogue::Catalogue& now,
                                        const std::vector<NodeId>& reached) const;
    port::Task<Result<std::string>> change_keyspaces(KeyspaceOrder order);
    port::Task<Result<std::string>> await_keyspace(KeyspaceOrder order, KeyspaceId id,
                                                   uint64_t generation);
    // checks.cc
    port::Task<> ask_leader(Question* asked, size_t* left, port::Signal* changed);
    // A finding each, without the brackets of a list.
    port::Task<std::string> findings_json(std::string keyspace);
    port::Task<Result<CataloguePtr>> check_address();
    port::Task<Result<void>> fit_journals(kv::Level level);
    void start_parts();
    // Writes it, as it is now or later; `noted` hears of that.
    void identity_changed(std::function<void(Result<void>)> noted = {});
    port::Task<> keep_identity();
    port::Task<Result<void>> become_someone();
    Result<void> check_join();
    port::Task<Result<void>> found();
    port::Task<Result<void>> join();
    // Runs `step` for every shard, each on its own; the first error wins.
    enum class Step : uint8_t { Open, Start, Close };
    port::Task<Result<void>> on_every_shard(Step step);
    port::Task<> run_step(size_t i, Step step);
    void step_done(size_t i, Result<void> result);

    class FoundingReceiver;

    std::vector<port::Shard*> shards_;
    Options options_;
    EngineFactory make_engine_;
    Registry& registry_;
    Log log_;
    Identity identity_;
    std::unique_ptr<port::FileLock> lock_;
    std::unique_ptr<port::Engine> engine_;
    std::vector<std::unique_ptr<NodeShard>> members_;
    std::vector<std::unique_ptr<port::Scope>> scopes_;  // one per shard
    std::unique_ptr<port::Signal> founding_changed_;
    std::unique_ptr<port::Signal> steps_changed_;
    size_t steps_left_ = 0;
    Result<void> steps_result_;
    std::function<void(const Error&)> end_;
    std::vector<std::function<void(Result<void>)>> noted_;  // wait for the next write
    size_t calls_ = 0;                                      // under way
    BalanceOptions balance_;  // as tune() left them; other shards read options_
    ClusterAccess access_;
    KeyspaceMover mover_;
    CatalogueGossip gossip_;
    std::unique_ptr<Surveyor> surveyor_;
    std::unique_ptr<Balancer> balancer_;
    std::unique_ptr<Roster> roster_;
    std::function<void(const catalogue::ClusterSettings&)> take_settings_;
    Clocks clocks_;
    Certificate certificate_;
    Reporter reporter_;
    std::function<void(uint64_t, CursorFound)> cursors_;
    bool founding_stored_ = false;
    std::map<NodeId, Offer> offers_;  // the last one of each place, that this start knows of
    bool identity_changed_ = false, identity_kept_ = true;  // since it was written; no task writes
    bool started_ = false, ended_ = false;
};

}  // namespace asterias::node
