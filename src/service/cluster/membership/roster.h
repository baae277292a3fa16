// service/cluster/membership/roster.h: the orders that change the address book: a node joins, is
// drained, leaves or moves. Any node takes them. They only record the wish, and the balancer does
// the rest. Threading: shard 0.
#pragma once

#include "service/cluster/balancer/surveyor.h"
#include "service/node/identity/join.h"
#include "service/node/shard/options.h"
#include "wire/admin/keyspaces.h"
#include "wire/admin/nodes.h"

namespace asterias::node {

struct NodeChange {
    enum class What : uint8_t { Drain, Remove, Cancel, Move };
    What what = What::Drain;
    NodeId node{};
    port::Address to{};  // Move; with port 0, the port stays
    bool force = false;
};

class Assessor;

class Roster {
public:
    // The referenced objects outlive this.
    Roster(ClusterAccess& access, Assessor& assessor, Surveyor& surveyor,
           const BalanceOptions& options, Log log)
        : access_(access), assessor_(assessor), surveyor_(surveyor), options_(options), log_(log) {}

    port::Task<admin::NodeList> list();
    // Errors: NotFound, Conflict (refused, with the way out), and those of
    // ClusterAccess::change_catalogue().
    port::Task<Result<admin::Progress>> apply(NodeChange order);
    // Checks a Drain or Remove, and changes nothing. Errors: NotFound.
    port::Task<Result<admin::Plan>> check(NodeChange order);
    // Gives a new node its number. Conflict: asking again does not help.
    port::Task<Result<Joined>> admit(JoinRequest request);
    // Takes the copies of a node whose directory is lost out of their groups. Errors: Conflict (a
    // keyspace needs that copy), Unavailable.
    port::Task<Result<void>> vacate(NodeId node);
    // Keeps the entry of this node as it was started, until the node closes.
    port::Task<> keep_own_entry(catalogue::Member own);

    // Why a node must stay for data that is in no keyspace, or an empty text.
    std::function<std::string(NodeId)> obstacle_to_removal;

private:
    // `seen` outlives the tasks.
    port::Task<admin::Plan> plan_of(NodeChange order, const ClusterView& seen);
    port::Task<Result<void>> drain(NodeChange order, const ClusterView& seen);
    port::Task<Result<void>> cancel(NodeId node);
    port::Task<Result<void>> move(NodeChange order, const ClusterView& seen);
    port::Task<Result<void>> store(ClusterAccess::Change change);
    Result<catalogue::Catalogue> with_own_entry(const catalogue::Catalogue& now) const;

    ClusterAccess& access_;
    Assessor& assessor_;
    Surveyor& surveyor_;
    const BalanceOptions& options_;
    Log log_;
    catalogue::Member own_;
    bool was_listed_here_ = false;  // since the start, so only an order can list it elsewhere
};

}  // namespace asterias::node
