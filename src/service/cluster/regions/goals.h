// service/cluster/regions/goals.h: reports on the regions and on the goals of keyspaces, from one
// view of the cluster. Threading: pure functions.
#pragma once

#include "service/cluster/balancer/surveyor.h"
#include "wire/admin/placement.h"

namespace asterias::node {

admin::Placement placement_of(const ClusterView& seen, const BalanceOptions& options);
// Returns one finding for each goal that is not met.
std::vector<Finding> findings_of_goals(const ClusterView& seen, const BalanceOptions& options);
// Returns a finding if a node with a lower number spells the zone of this node in another way.
std::vector<Finding> findings_of_zone(const catalogue::Catalogue& known, NodeId self);
// Returns the costs of the slowest partition for each region. The result is empty if the cluster
// has one region, if a partition has no leader, and for the mode ap.
std::vector<admin::RegionCost> costs_of(const ClusterView& seen, std::string_view keyspace);

bool has_application(const catalogue::Catalogue& known, std::string_view name);
// Says why data of an application cannot follow the goal app:NAME, or returns an empty text.
std::string shortfall_of_application(const catalogue::Catalogue& known,
                                     const std::string& goal_name);
// Returns the way out of that shortfall, without a full stop.
std::string advice_for_application(const catalogue::Catalogue& known, std::string_view goal_name);

}  // namespace asterias::node
