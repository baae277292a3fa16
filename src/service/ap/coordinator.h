// service/ap/coordinator.h: runs the commands of this shard's clients on keyspaces of the mode
// `ap`, and the upkeep of the copies that live on this shard. It needs no leader and no majority.
//
// 1. The commands of one connection on one key take effect in their order, while the same copy
//    takes them. Those on different keys do not wait for each other.
// 2. A command with several keys is one command for each key, and not atomic.
// Threading: one shard.
#pragma once

#include "service/ap/quorums.h"
#include "service/ap/upkeep.h"

namespace asterias::ap {

// The commands on all keys of a ring. Each goes to all copies that can be reached, and is refused
// if some keys may have no copy among them.
//
// 1. SCAN and KEYS show what any copy has.
// 2. DBSIZE divides the keys of all copies by N. That is exact while all copies answer and agree.
// 3. A flush leaves tombstones, so it takes time, and goes on as long as it makes progress.

// `links` outlives the task.
port::Task<kv::Reply> run_on_all_keys(Links& links, ViewPtr view, kv::Command command,
                                      Instant deadline);

class Coordinator final : public router::Rings {
public:
    // The references outlive this. `scope` is closed before this is destroyed.
    Coordinator(port::Shard& shard, router::Router& router, port::Scope& scope, NodeId self,
                Links::PresenceOf presence_of, Registry& registry);

    // Before the router gets the same catalogue.
    void set_catalogue(const catalogue::Catalogue& catalogue);
    void run(execute::Request request, execute::Completion done) override;
    void flush() { links_.flush(); }
    bool has_unsent() const { return links_.has_unsent(); }
    void tick();
    bool has_keyspaces() const { return !views_.empty(); }
    // Notes which copies are away. The ticks do so too, but they may miss a short break.
    void look_at_copies();
    // All that runs ends soon.
    void close() { links_.close(); }

    // Null unless the keyspace has the mode `ap`.
    ViewPtr view_of(KeyspaceId keyspace) const;
    Links& links() { return links_; }
    Exchange& exchange() { return exchange_; }
    // Returns the state of each copy on this shard.
    std::map<GroupId, CopyState> states() const;

private:
    using Chains = std::map<std::pair<execute::StreamId, Bytes>, Operations>;

    void refuse(execute::Completion done, kv::Reply error);
    void add(KeyspaceId keyspace, execute::StreamId stream, Operation operation);
    void split(execute::Request request, execute::Completion done);
    port::Task<> drive(KeyspaceId keyspace, Chains::iterator chain);
    port::Task<> serve_all_keys(ViewPtr view, execute::Request request, execute::Completion done);
    port::Task<> keep_up(GroupId copy);

    port::Shard& shard_;
    port::Scope& scope_;
    const NodeId self_;
    Figures figures_;
    Links links_;
    Exchange exchange_{links_, figures_};
    Quorums quorums_{shard_, scope_, links_, exchange_, figures_};
    std::map<KeyspaceId, ViewPtr> views_;
    bool has_new_views_ = false;
    std::optional<int64_t> paused_ms_;  // the clock of a paused cluster
    Instant next_look_;
    Chains chains_;  // by connection and key
    std::map<GroupId, Upkeep> upkeeps_;
};

}  // namespace asterias::ap
