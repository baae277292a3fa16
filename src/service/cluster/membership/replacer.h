// service/cluster/membership/replacer.h: lets an empty directory take the place of a node whose
// directory is lost (ADR 0015). Threading: shard 0.
#pragma once

#include <map>

#include "service/cluster/membership/roster.h"
#include "service/node/identity/store.h"

namespace asterias::node {

class Replacer {
public:
    // The referenced objects outlive this one.
    Replacer(ClusterAccess& access, IdentityStore& identity, Roster& roster, Log log)
        : access_(access), store_(identity), roster_(roster), log_(log) {}

    // Errors: Conflict (asking again does not help), Unavailable.
    port::Task<Result<Joined>> give_place(JoinRequest request);
    // The calls `seen` and `place`, from the node that gives the place.
    port::Task<Result<Bytes>> answer_seen(Bytes payload);
    port::Task<Result<Bytes>> answer_place(Bytes payload);

private:
    // A life in the place of a lost directory, and who asked for it.
    struct Offer {
        Incarnation before;
        uint64_t nonce = 0;
        bool operator==(const Offer&) const = default;
    };
    port::Task<Result<void>> expect_gone(NodeId node);
    port::Task<Result<Incarnation>> last_start_of(NodeId node);
    port::Task<Result<void>> note_place(NodeId node, Offer offer);
    port::Task<Result<void>> note_at_majority(NodeId node, Offer offer);

    ClusterAccess& access_;
    IdentityStore& store_;
    Roster& roster_;
    Log log_;
    std::map<NodeId, Offer> offers_;  // the last one for each place, since this node started
};

}  // namespace asterias::node
