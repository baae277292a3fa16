// service/cluster/membership/replica_changer.h: lists and changes the replicas of a keyspace for an
// operator. Any node takes a request, and carries it to the node that leads the group.
// Threading: shard 0.
#pragma once

#include "service/cluster/access.h"
#include "service/cluster/balancer/surveyor.h"
#include "service/cluster/membership/replica_change.h"

namespace asterias::node {

class ReplicaChanger {
public:
    // The referenced objects outlive this one.
    ReplicaChanger(ClusterAccess& access, Surveyor& surveyor, Log log)
        : access_(access), surveyor_(surveyor), log_(log) {}

    // Requires: `change` is no List. Errors: InvalidArgument, NotFound (keyspace), Conflict
    // (refused, with the way out), Unavailable and Limit (certainly not done; a later attempt may
    // succeed), Timeout and Closed (the change may continue).
    port::Task<Result<admin::Progress>> apply(ReplicaChange change);
    // Errors: NotFound, Unavailable.
    port::Task<Result<admin::GroupMembers>> members(std::string keyspace);
    port::Task<admin::ReplicaList> list();
    // The call `replica`.
    port::Task<Result<Bytes>> answer(Bytes payload);

private:
    struct Work;
    // These three return the answer to the call `replica`, which is JSON.
    port::Task<Result<Bytes>> run_here(ReplicaChange change);
    port::Task<Result<Bytes>> carry(ReplicaChange change);
    port::Task<Result<Bytes>> pin_and_carry(ReplicaChange change);
    port::Task<> work_on(std::shared_ptr<Work> work, GroupId group, ReplicaChange change);

    ClusterAccess& access_;
    Surveyor& surveyor_;
    Log log_;
};

}  // namespace asterias::node
