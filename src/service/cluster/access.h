// service/cluster/access.h: how the parts of a node reach the cluster: its shards, other nodes, the
// leaders of groups, and the record of the catalogue. Threading: shard 0, once the shards are open.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "port/co_try.h"
#include "service/cluster/feature.h"
#include "service/node/shard/node_shard.h"

namespace asterias::node {

class ClusterAccess {
public:
    static constexpr Duration kAsk = seconds(2);  // the usual time for an answer

    // The referenced objects outlive this. `scope` is closed before this is destroyed.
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
    const Options& options() const { return first().context().options; }
    port::Engine& engine() const { return first().context().engine; }
    Instant now() const { return shard_.clock().now(); }
    WallTime wall() const { return shard_.clock().wall(); }
    // Returns the catalogue that this node knows. Across a suspension, keep the pointer, and not a
    // reference into the catalogue.
    CataloguePtr catalogue() const { return first().known_catalogue(); }

    // Errors: NotFound, with the names of all keyspaces.
    Result<GroupId> group_named(const std::string& keyspace) const;
    // Returns the group of the keyspace of a facet, or 0 if that keyspace does not exist.
    GroupId group_of(kv::Facet facet) const;
    // Returns true if that keyspace exists and this node knows no leader of it.
    bool lacks_leader(kv::Facet facet) const;

    // After this call, questions and pauses end at once.
    void close();
    bool closing() const { return closing_; }
    void on_catalogue() { wake_all(); }
    // Ends early when this node knows a catalogue that is newer than `generation`, or closes.
    port::Task<> pause(Duration most, uint64_t generation = UINT64_MAX);

    // Runs the tasks at the same time, and returns their results in the same order.
    template <typename T>
    port::Task<std::vector<T>> run_all(std::vector<port::Task<T>> tasks) {
        std::vector<T> results(tasks.size());
        port::Signal ended(shard_);
        size_t left = tasks.size();
        for (size_t i = 0; i < tasks.size(); ++i)
            scope_.spawn("node.run_all", run_one(std::move(tasks[i]), results[i], left, ended));
        while (left > 0)
            co_await ended.wait();
        co_return results;
    }
    // Submits `work` to every shard, and does not wait for it.
    void on_every_shard(const std::function<void(NodeShard&)>& work);

    port::Task<std::vector<ShardStatus>> status(Listed listed = {});
    // Returns this node and the nodes that it is connected to.
    port::Task<std::vector<catalogue::Member>> reachable();
    port::Task<bool> leads_system();

    // As rpc::call_once(); `member` may be this node. `name` is one of calls.h.
    port::Task<Result<Bytes>> call(catalogue::Member member, std::string_view name, Bytes payload,
                                   Duration within);
    // Calls the members at once, so that several silent nodes cost the time of one. The answers
    // have the order of the members.
    port::Task<std::vector<Result<Bytes>>> call_all(std::vector<catalogue::Member> members,
                                                    std::string_view name, Bytes payload,
                                                    Duration within);
    // Calls all reachable nodes at once, and returns the answers of those that have answered.
    port::Task<std::map<NodeId, Bytes>> call_reachable(std::string_view name, Bytes payload,
                                                       Duration within);
    // Notes that a node does not answer, and returns for how long it has not. An answer to call()
    // ends that. A connection proves less: it outlives a machine while nothing is sent.
    Duration miss(NodeId node) { return now() - missed_.try_emplace(node, now()).first->second; }
    // Runs a command at the leader of a group. Returns nothing if this node is stopping.
    port::Task<std::optional<execute::Outcome>> ask(GroupId group, kv::Command command,
                                                    Duration within = kAsk,
                                                    execute::StreamId stream = {});

    // Runs the commands at once. Returns their outcomes in order, or none if this node is stopping.
    using Questions = std::vector<std::pair<GroupId, kv::Command>>;
    port::Task<std::vector<execute::Outcome>> ask_all(Questions questions, Duration within = kAsk,
                                                      execute::StreamId stream = {});

    // Runs the command of a facet in the keyspace of that facet, and never creates the keyspace.
    // The reply is nil if the keyspace does not exist. Errors: Closed; Timeout (the outcome is
    // unknown) and Unavailable, with the text of the error reply.
    port::Task<Result<kv::Reply>> ask_facet(kv::Command command, Duration within = kAsk);

    // The active nodes of that catalogue that are connected, for the founding of a group.
    std::vector<catalogue::Birth> births(const catalogue::Catalogue& catalogue) const;

    struct Recorded {
        int64_t version = 0;
        catalogue::Catalogue catalogue;
    };
    // The newest catalogue, from the leader of the system group.
    port::Task<Result<Recorded>> read_record();
    // Returns false if another change was stored first. After an error, the outcome is unknown.
    port::Task<Result<bool>> store_record(int64_t version, catalogue::Catalogue next);
    // Stores what `change` makes of the newest catalogue, unless the generation stays the same.
    // `change` may be called several times. Errors: its own; Unavailable (nothing was done, or the
    // text says that this is unknown), Closed.
    using Change = std::function<Result<catalogue::Catalogue>(const catalogue::Catalogue&)>;
    port::Task<Result<catalogue::Catalogue>> change_catalogue(Change change,
                                                              Duration within = seconds(12));

private:
    struct Waiter;
    void wake_all();
    // The references outlive the task.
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
    uint64_t next_waiter_ = 0;
    bool closing_ = false;
};

}  // namespace asterias::node
