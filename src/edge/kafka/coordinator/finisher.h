// edge/kafka/coordinator/finisher.h: completes transactions that are decided.
// 1. Markers are written first, and then the transaction is complete. Both steps may be repeated,
//    by several nodes at once.
// 2. The node that has asked for the decision does that. If it fails, or a timeout has decided,
//    a bell calls all nodes, whether they have a Kafka port or not.
// Threading: one shard.
#pragma once

#include "edge/kafka/store.h"
#include "edge/shared/door.h"
#include "facet/consumer/calls.h"
#include "facet/topic/calls.h"

namespace asterias::edge_kafka {

std::map<kv::Facet, std::vector<topic::Partition>> by_log_group(
    const std::vector<consumer::Partition>& partitions);

// Returns true if the ID has no decided transaction any more. The store outlives the task.
port::Task<bool> finish_transaction(Store& store, execute::StreamId stream,
                                    std::string transactional_id);

// A door without a port, which answers the bell.
std::unique_ptr<edge::Door> make_finisher(edge::Gateway& gateway, edge::DoorOptions options);

}  // namespace asterias::edge_kafka
