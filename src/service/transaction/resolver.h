// service/transaction/resolver.h: finishes transactions: those that this shard has committed, and
// those of silent coordinators, which the leaders on this shard report. Every step may be taken by
// several nodes at once. What fails here is reported again. Threading: one shard.
#pragma once

#include <set>

#include "core/transaction/ledger.h"
#include "port/scope.h"
#include "service/transaction/exchange.h"

namespace asterias::txn {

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
