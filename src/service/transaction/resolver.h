// service/transaction/resolver.h: sends the steps of transactions to the leaders of groups, and
// finishes the transactions that are decided or abandoned.
#pragma once

#include <map>
#include <set>

#include "core/transaction/ledger.h"
#include "core/transaction/step.h"
#include "port/scope.h"
#include "port/sync.h"
#include "service/router/router.h"

namespace asterias::txn {

// Sends steps of transactions to the leaders of groups, and awaits their answers. Threading: one
// shard.
struct Question {
    GroupId group;
    kv::Command command;
    // Of the client, if the command has to stay behind its earlier ones. Else it gets its own.
    std::optional<execute::StreamId> stream{};
};

class Exchange {
public:
    // Both outlive this.
    Exchange(port::Shard& shard, router::Router& router) : shard_(shard), router_(router) {}

    // All at once. The outcomes are in the same order. After close() they are UNKNOWN.
    port::Task<std::vector<execute::Outcome>> ask(std::vector<Question> questions,
                                                  Instant deadline);
    port::Task<execute::Outcome> ask(Question question, Instant deadline);
    // Sends a command to the group that the router chooses.
    port::Task<execute::Outcome> route(kv::Command command, Instant deadline);
    // Returns the outcome of what `start` begins at once, or UNKNOWN after close().
    using Start = std::move_only_function<void(execute::Completion)>;
    port::Task<execute::Outcome> wait_for(Start start);
    // Nobody waits for the answer.
    void tell(GroupId group, const Step& step);
    // `done` may be called after close().
    void tell(GroupId group, const Step& step, execute::Completion done);

    const router::Router& router() const { return router_; }
    void close();
    bool is_closed() const { return is_closed_; }
    Instant now() const { return shard_.clock().now(); }

    // Of a step that no client waits for.
    static constexpr Duration kStepTime = seconds(2);

private:
    struct Pending;
    execute::Request request_of(Question question, Instant deadline);
    void send(Question question, Instant deadline, execute::Completion done);

    port::Shard& shard_;
    router::Router& router_;
    std::map<uint64_t, std::shared_ptr<Pending>> pending_;
    uint64_t asked_ = 0, streams_ = 0;
    bool is_closed_ = false;
};

// Finishes transactions: those that this shard has committed, and those of silent coordinators,
// which the leaders on this shard report. Every step may be taken by several nodes at once. What
// fails here is reported again. Threading: one shard.
class Resolver {
public:
    // A group that has left the catalogue had no intent and no decision.
    using IsGone = std::function<bool(GroupId)>;

    // The references outlive this. `scope` is closed before this is destroyed.
    Resolver(port::Shard& shard, Exchange& exchange, port::Scope& scope, IsGone is_gone,
             Registry& registry);

    // The anchor has the decision. The steps are sent before this returns, unless they may linger:
    // then they wait a moment for the client's next transaction, and share its entries and syncs.
    void finish(const Id& id, GroupId anchor, std::vector<GroupId> participants, bool may_linger);
    void send_lingering();
    void on_doubt(GroupId group, const Unfinished& transaction);
    // Decisions that this anchor may delete. The caller's next step to it takes them along.
    std::vector<Id> take_forgotten(GroupId anchor);
    // Sends those that no step has taken along.
    void tick();

private:
    struct Decided {
        Id id;
        GroupId anchor;
        std::vector<GroupId> participants;
    };
    port::Task<> linger(Id id);
    port::Task<> resolve_all(Id id, GroupId anchor, std::vector<GroupId> participants);
    port::Task<> recover(GroupId group, Unfinished transaction);

    port::Shard& shard_;
    Exchange& exchange_;
    port::Scope& scope_;
    const IsGone is_gone_;
    std::map<GroupId, std::vector<Id>> forgotten_;
    std::set<std::pair<GroupId, Id>> recovering_;
    std::optional<Decided> lingering_;
    Instant next_forgetting_;
    Counter& recovered_;
};

}  // namespace asterias::txn
