// service/cluster/health/modes.h: what is not as it should be with keyspaces of the modes ap, sync
// and async, judged by what each mode promises. Pure.
#pragma once

#include "service/cluster/health/findings.h"

namespace asterias::node {

// The keyspace of the mode `ap` that has this group as a copy or as its own group, or null.
const catalogue::Keyspace* ring_keyspace_of(const catalogue::Catalogue& catalogue, GroupId group);

// For a replica on this node. In the mode `ap` these are all of its findings.
std::vector<Finding> findings_of_mode(const Scene& scene, const replica::Status& replica);
// The rings that are changing. The leader of the system group reports them.
std::vector<Finding> findings_of_ring_changes(const Scene& scene);

// Why the ring cannot get rid of its old copies while only the nodes `up` answer, and the way out.
// Empty if it can.
std::string ring_obstacle(const catalogue::Catalogue& catalogue, const catalogue::Keyspace& k,
                          const std::vector<NodeId>& up);
// Which writes are lost, or may be.
std::string describe(const replica::Failover& failover, WallTime now);

}  // namespace asterias::node
