// service/cluster/access.h: how the parts of a node reach the cluster: its shards, other nodes, the
// leaders of groups, and the record of the catalogue. It includes nothing of the node's inside, so
// a feature needs only this header. Threading: shard 0, once the shards are open.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "port/cipher.h"
#include "port/co_try.h"
#include "port/engine.h"
#include "port/scope.h"
#include "port/shard.h"
#include "port/sync.h"
#include "service/cluster/feature.h"
#include "service/execute/execute.h"
#include "service/node/identity/keyspaces.h"

namespace asterias::node {

// The node's own services include service/node/shard for these types.
class NodeEvents;
class NodeShard;
struct Listed;
struct Options;
struct ShardStatus;
using NodeShards = std::vector<std::unique_ptr<NodeShard>>;

class ClusterAccess {
public:
    static constexpr Duration kAsk = seconds(2);  // the default timeout for a reply

    // The referenced objects must outlive this object. Close `scope` before destroying it.
    ClusterAccess(port::Shard& shard, port::Scope& scope, const Identity& identity,
                  const NodeShards& shards, NodeEvents& own_calls, Features features)
        : shard_(shard),
          scope_(scope),
          identity_(identity),
          shards_(shards),
          own_(own_calls),
          features_(std::move(features)) {}

    port::Shard& shard() const { return shard_; }
    port::Scope& scope() const { return scope_; }
    NodeShard& first() const { return *shards_[0]; }
    const NodeShards& shards() const { return shards_; }
    const Identity& identity() const { return identity_; }
    NodeId self() const { return identity_.node; }
    NodeEvents& events() const { return own_; }
    const Features& features() const { return features_; }
    const Options& options() const;
    port::Engine& engine() const;
    // Returns null if this node cannot encrypt files.
    const port::FileCipher* cipher() const;
    Instant now() const { return shard_.clock().now(); }
    WallTime wall() const { return shard_.clock().wall(); }
    // Returns the catalogue that this node knows. Across a suspension, keep the pointer, and not a
    // reference into the catalogue.
    CataloguePtr catalogue() const;

    // Errors: NotFound, with a message that lists all keyspaces.
    Result<GroupId> group_named(const std::string& keyspace) const;
    // Returns the group of a facet's built-in keyspace (such as @locks), or 0 if there is none.
    GroupId group_of(kv::Facet facet) const;
    bool knows_leader_of(GroupId group) const;
    // Returns true if the facet's keyspace exists and this node knows no leader for it.
    bool lacks_leader(kv::Facet facet) const;

    // After close(), all requests and pauses end at once.
    void close();
    bool closing() const { return closing_; }
    void on_catalogue() { wake_all(); }
    // Sleeps for `most`, or until this node closes or learns a catalogue newer than `generation`.
    port::Task<> pause(Duration most, uint64_t generation = UINT64_MAX);

    // Runs the tasks at the same time, and returns their results in the same order.
    template <typename T>
    port::Task<std::vector<T>> run_all(std::vector<port::Task<T>> tasks) {
        std::vector<T> results(tasks.size());
        port::Signal ended(shard_);
        size_t left = tasks.size();
        for (size_t i = 0; i < tasks.size(); ++i)
            scope_.spawn("node.run_all", run_one(std::move(tasks[i]), results[i], left, ended));
        while (left > 0)  // NOLINT(bugprone-infinite-loop): run_one() counts down
            co_await ended.wait();
        co_return results;
    }
    // Submits `work` to every shard, and does not wait for it.
    void on_every_shard(const std::function<void(NodeShard&)>& work);

    port::Task<std::vector<ShardStatus>> status();
    port::Task<std::vector<ShardStatus>> status(Listed listed);
    // Returns the counted size of this node's replica of the group, or 0 if there is none.
    port::Task<uint64_t> bytes_of(GroupId group);
    // Returns this node and the nodes that it is connected to.
    port::Task<std::vector<catalogue::Member>> reachable();
    port::Task<bool> leads_system();

    // The measured round trips from this node to the other regions.
    using RoundTrips = std::map<std::string, Duration>;
    const RoundTrips& round_trips() const { return round_trips_; }
    void set_round_trips(RoundTrips measured) { round_trips_ = std::move(measured); }
    // Returns 0 for a node of this region, and for one of a region that is not measured yet.
    Duration round_trip(NodeId node) const;

    // Like rpc::call_once(), but `member` may be this node. `name` is a constant from calls.h.
    // The round trips to another region do not count towards `within`.
    port::Task<Result<Bytes>> call(catalogue::Member member, std::string_view name, Bytes payload,
                                   Duration within);
    // Calls the members in parallel, so that several silent nodes cost only one timeout. The
    // replies are in the order of `members`.
    port::Task<std::vector<Result<Bytes>>> call_all(std::vector<catalogue::Member> members,
                                                    std::string_view name, Bytes payload,
                                                    Duration within);
    // Calls all reachable nodes in parallel, and returns the successful replies.
    port::Task<std::map<NodeId, Bytes>> call_reachable(std::string_view name, Bytes payload,
                                                       Duration within);
    // Records that a node is not responding, and returns for how long. A reply to call() resets
    // that time, and so does note_alive().
    Duration miss(NodeId node) { return now() - missed_.try_emplace(node, now()).first->second; }
    void note_alive(NodeId node) { missed_.erase(node); }
    // True while the failure detector receives the beats of that node.
    bool hears(NodeId node) const;
    // Runs a command at the leader of a group. Returns nothing if this node is stopping.
    port::Task<std::optional<execute::Outcome>> ask(GroupId group, kv::Command command,
                                                    Duration within = kAsk,
                                                    execute::StreamId stream = {});

    // ask_all() runs commands in parallel. It returns outcomes in order, or none during shutdown.
    using Questions = std::vector<std::pair<GroupId, kv::Command>>;
    port::Task<std::vector<execute::Outcome>> ask_all(Questions questions, Duration within = kAsk,
                                                      execute::StreamId stream = {});

    // Runs the command of a facet in the keyspace of that facet, and never creates the keyspace.
    // The reply is nil if the keyspace does not exist. Errors: Closed; Timeout (the outcome is
    // unknown) and Unavailable, with the text of the error reply.
    port::Task<Result<kv::Reply>> ask_facet(kv::Command command, Duration within = kAsk);
    // Like ask_facet(), but creates the keyspace if it does not exist.
    port::Task<Result<kv::Reply>> ask_or_create_facet(kv::Command command, Duration within);

    // Returns the catalogue's active, connected nodes, as candidate members of a new group.
    std::vector<catalogue::Birth> births(const catalogue::Catalogue& catalogue) const;

    struct Recorded {
        int64_t version = 0;
        catalogue::Catalogue catalogue;
    };
    // Reads the newest catalogue from the leader of the system group.
    port::Task<Result<Recorded>> read_record();
    // Returns false if another change was stored first. After an error, the outcome is unknown.
    port::Task<Result<bool>> store_record(int64_t version, catalogue::Catalogue next);
    // Applies `change` to the newest catalogue, and stores the result if its generation differs.
    // `change` may run several times. Errors: those of `change`; Unavailable (nothing was done,
    // unless the message says that the outcome is unknown); Closed.
    using Change = std::function<Result<catalogue::Catalogue>(const catalogue::Catalogue&)>;
    port::Task<Result<catalogue::Catalogue>> change_catalogue(Change change,
                                                              Duration within = seconds(12));

private:
    struct Waiter;
    void wake_all();
    // The references must outlive the task.
    template <typename T>
    static port::Task<> run_one(port::Task<T> task, T& result, size_t& left, port::Signal& ended) {
        result = co_await std::move(task);
        --left;
        ended.notify();
    }

    port::Shard& shard_;
    port::Scope& scope_;
    const Identity& identity_;
    const NodeShards& shards_;
    NodeEvents& own_;
    const Features features_;
    std::map<uint64_t, std::shared_ptr<Waiter>> waiters_;
    std::map<NodeId, Instant> missed_;
    RoundTrips round_trips_;
    uint64_t next_waiter_ = 0;
    bool closing_ = false;
};

}  // namespace asterias::node
