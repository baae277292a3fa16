// service/cluster/repair/ring_check.h: `asterias verify` and the scrub for a keyspace of the mode
// `ap`, whose replicas have no common log position.
// 1. Each replica's cells are read, and compared with the digests that it has stored for them.
// 2. The owners of each segment must have the same digest for it at some moment.
// It repairs nothing, because the replicas exchange what they lack by themselves.
// Threading: shard 0.
#pragma once

#include "service/cluster/repair/comparer.h"
#include "wire/admin/status.h"

namespace asterias::node {

// Requires: `group` is the own group of such a keyspace. A damaged replica is kept in the repair
// ledger, until a later run finds none. The references outlive the task.
port::Task<admin::VerifiedKeyspace> verify_ring(ClusterAccess& access, Comparer& comparer,
                                                GroupId group, ComparePace pace);

}  // namespace asterias::node
