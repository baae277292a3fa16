// edge/kafka/coordinator/finisher.h: completes transactions whose commit or abort is decided.
// 1. Markers are written first, and then the transaction is complete. Both steps may be repeated,
//    by several nodes at once.
// 2. The node that requested the decision runs both steps. If it fails, or a timeout made the
//    decision, a notification wakes the worker on every node, even without a Kafka port.
// 3. A transaction is aborted if it is open in a partition but unknown to the coordinator. This
//    happens only after a drop or a restore of @consumers.
// Threading: one shard.
#pragma once

#include "edge/kafka/store.h"
#include "facet/consumer/calls.h"
#include "facet/topic/calls.h"

namespace asterias::edge_kafka {

using Stripings = std::map<std::string, kv::Striping>;  // by the name of the topic
// Divides the partitions into the lists for single calls, each with the group that it goes to.
// Requires: `stripings` has the topics of all partitions.
std::multimap<kv::Facet, std::vector<topic::Partition>> by_log_group(
    const std::vector<consumer::Partition>& partitions, const Stripings& stripings);

// Returns true if the ID has no decided transaction left. The store must outlive the task.
port::Task<bool> finish_transaction(Store& store, execute::StreamId stream,
                                    std::string transactional_id);

}  // namespace asterias::edge_kafka
