// edge/kafka/coordinator/descriptions.h: what DescribeGroups shares with ConsumerGroupDescribe.
// Threading: one shard. The exchange outlives each task.
#pragma once

#include "edge/kafka/coordinator/asking.h"

namespace asterias::edge_kafka {

int32_t operations_on_group(const Exchange& exchange, std::string_view name);

// Describes a group of the consumer protocol with the states and encodings of a classic one, for
// tools that know only DescribeGroups.
port::Task<Coded<consumer::GroupView>> view_as_classic(Exchange& exchange, std::string name);

}  // namespace asterias::edge_kafka
