// app/server/brokers.h: the calls between nodes from which the Kafka port makes its metadata.
// Threading: shard 0.
#pragma once

#include "edge/kafka/cluster/survey.h"
#include "service/cluster/access.h"
#include "service/cluster/calls.h"

namespace asterias::app {

// `own` is the address of this node's Kafka port, if it has one. `access` outlives the calls.
void add_broker_calls(node::CallTable& calls, node::ClusterAccess& access,
                      std::optional<port::Address> own);
// Asks all nodes that are connected. `access` outlives the task.
port::Task<edge_kafka::Survey> survey_brokers(node::ClusterAccess& access);

}  // namespace asterias::app
