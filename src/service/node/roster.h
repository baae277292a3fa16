// service/node/roster.h: the orders that change the address book: a node joins, is drained, leaves
// or moves. Any node takes them. They only record the wish, and the balancer does the rest.
// Threading: shard 0.
#pragma once

#include "service/node/join.h"
#include "service/node/surveyor.h"

namespace asterias::node {

struct NodeOrder {
    enum class What : uint8_t { List, Drain, Remove, Cancel, Move };
    What what = What::List;
    NodeId node{};
    port::Address to{};  // Move; with port 0, the port stays
    bool force = false;
};
// From the arguments of a request. Errors: InvalidArgument.
Result<NodeOrder> node_order_of(std::map<std::string, std::string> query, bool change);

// The answer of GET /v1/node (openapi.json).
std::string nodes_json(const ClusterView& seen, const BalanceOptions& options);

class Roster {
public:
    // The referenced objects outlive this.
    Roster(ClusterAccess& access, Surveyor& surveyor, const BalanceOptions& options, Log log)
        : access_(access), surveyor_(surveyor), options_(options), log_(log) {}

    // A JSON text: nodes_json() for List, else {"done":..}. Errors: NotFound, Conflict (refused,
    // with the way out), and those of ClusterAccess::change_catalogue().
    port::Task<Result<std::string>> order(NodeOrder order);
    // Gives a new node its number. Conflict: asking again does not help.
    port::Task<Result<Joined>> admit(JoinRequest request);
    // Takes the copies of a node whose directory is lost out of their groups. Errors: Conflict (a
    // keyspace needs that copy), Unavailable.
    port::Task<Result<void>> vacate(NodeId node);
    // Keeps the entry of this node as it was started, until the node closes.
    port::Task<> keep_own_entry(catalogue::Member own);

private:
    port::Task<Result<void>> drain(NodeOrder order, const ClusterView& seen);
    port::Task<Result<void>> cancel(NodeId node);
    port::Task<Result<void>> move(NodeOrder order, const ClusterView& seen);
    port::Task<Result<void>> store(ClusterAccess::Change change);
    Result<catalogue::Catalogue> with_own_entry(const catalogue::Catalogue& now) const;

    ClusterAccess& access_;
    Surveyor& surveyor_;
    const BalanceOptions& options_;
    Log log_;
    catalogue::Member own_;
};

}  // namespace asterias::node
