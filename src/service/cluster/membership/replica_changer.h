// service/cluster/membership/replica_changer.h: lists and changes the replicas of a keyspace for an
// operator. Any node accepts a request, and forwards it to the leader of the group.
// Threading: shard 0.
#pragma once

#include "service/cluster/access.h"
#include "service/cluster/balancer/surveyor.h"
#include "service/cluster/membership/replica_change.h"

namespace asterias::node {

class Assessor;

class ReplicaChanger {
public:
    // The referenced objects must outlive this object.
    ReplicaChanger(ClusterAccess& access, Assessor& assessor, Surveyor& surveyor, Log log)
        : access_(access), assessor_(assessor), surveyor_(surveyor), log_(log) {}

    // Requires: `change` is not a List. Errors: InvalidArgument, NotFound (keyspace), Conflict
    // (refused, with advice), Unavailable and Limit (certainly not done; a retry may succeed),
    // Timeout and Closed (the change may continue).
    port::Task<Result<admin::Progress>> apply(ReplicaChange change);
    // Errors: NotFound, Unavailable.
    port::Task<Result<admin::GroupMembers>> members(std::string keyspace);
    port::Task<admin::ReplicaList> list();
    // Handles the call `replica` from another node.
    port::Task<Result<Bytes>> answer(Bytes payload);

private:
    struct Work;
    port::Task<Result<void>> check_survival(GroupId group, ReplicaChange change);
    // These three return the answer to the call `replica`, which is JSON.
    port::Task<Result<Bytes>> run_here(ReplicaChange change);
    port::Task<Result<Bytes>> carry(ReplicaChange change);
    port::Task<Result<Bytes>> pin_and_carry(ReplicaChange change);
    port::Task<> work_on(std::shared_ptr<Work> work, GroupId group, ReplicaChange change);

    ClusterAccess& access_;
    Assessor& assessor_;
    Surveyor& surveyor_;
    Log log_;
};

}  // namespace asterias::node
