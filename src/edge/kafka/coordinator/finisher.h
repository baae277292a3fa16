// edge/kafka/coordinator/finisher.h: completes transactions that are decided.
// 1. Markers are written first, and then the transaction is complete. Both steps may be repeated,
//    by several nodes at once.
// 2. The node that has asked for the decision does that. If it fails, or a timeout has decided,
//    a bell calls the worker of each node, whether it has a Kafka port or not.
// 3. A transaction that a partition has open and the coordinator does not know is aborted. Only a
//    drop or a restore of @consumers leaves one.
// Threading: one shard.
#pragma once

#include "edge/kafka/store.h"
#include "facet/consumer/calls.h"
#include "facet/topic/calls.h"

namespace asterias::edge_kafka {

std::map<kv::Facet, std::vector<topic::Partition>> by_log_group(
    const std::vector<consumer::Partition>& partitions);

// Returns true if the ID has no decided transaction any more. The store outlives the task.
port::Task<bool> finish_transaction(Store& store, execute::StreamId stream,
                                    std::string transactional_id);

}  // namespace asterias::edge_kafka
