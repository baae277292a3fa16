// edge/kafka/coordinator/group_settings.h: the settings of a consumer group, for DescribeConfigs,
// AlterConfigs and IncrementalAlterConfigs.
// Threading: one shard. The references outlive each task.
#pragma once

#include "edge/kafka/exchange.h"

namespace asterias::edge_kafka {

inline constexpr int8_t kGroupResource = 32;

// Fills in the settings of the resource. The group need not exist.
port::Task<Fault> show_group_settings(Exchange& exchange,
                                      kafka::describe_configs::Resource& resource);
// For AlterConfigs, the settings that have no edit return to their defaults.
port::Task<Fault> change_group_settings(
    Exchange& exchange, const kafka::incremental_alter_configs::AskedResource& resource,
    bool only_validates);

}  // namespace asterias::edge_kafka
