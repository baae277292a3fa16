// service/cluster/health/modes.h: the state of keyspaces of the modes ap, sync and async: their
// findings, and what `keyspace describe` shows of them.
#pragma once

#include "service/cluster/balancer/surveyor.h"
#include "service/cluster/health/findings.h"
#include "wire/admin/keyspaces.h"

namespace asterias::node {

// What is not as it should be with keyspaces of the modes ap, sync and async, judged by what each
// mode promises. Pure.

// The keyspace of the mode `ap` that has this group as a copy or as its own group, or null.
const catalogue::Keyspace* ring_keyspace_of(const catalogue::Catalogue& catalogue, GroupId group);

// For a replica on this node. In the mode `ap` these are all of its findings.
std::vector<Finding> findings_of_mode(const Scene& scene, const replica::Status& replica);
// The rings that are changing. The leader of the system group reports them.
std::vector<Finding> findings_of_mode_changes(const Scene& scene);

// Why the ring cannot get rid of its old copies while only the nodes `up` answer, and the way out.
// Empty if it can.
std::string ring_obstacle(const catalogue::Catalogue& catalogue, const catalogue::Keyspace& k,
                          const std::vector<NodeId>& up);
// Which writes are lost, or may be.
std::string describe(const replica::Failover& failover, WallTime now);

// What `keyspace describe` shows of the copies of a ring, and of the lag in the mode async.
// Threading: shard 0; the references outlive the tasks.

// The call `modes`.
port::Task<Result<Bytes>> answer_modes(ClusterAccess& access, const Surveyor& surveyor,
                                       Bytes payload);
// Nothing unless the mode is ap or async.
port::Task<std::optional<admin::ModeState>> read_mode_state(ClusterAccess& access,
                                                            const catalogue::Catalogue& known,
                                                            KeyspaceId owner);
// The count has all databases. Nothing unless the mode is ap, and enough copies answer.
port::Task<std::optional<uint64_t>> count_ring_keys(ClusterAccess& access, KeyspaceId owner);

}  // namespace asterias::node
