// sim/world/topics/scale.h: measures how the load of one topic is divided among the nodes.
#pragma once

#include <cstddef>
#include <cstdint>

namespace asterias::sim {

inline constexpr size_t kScaleRecordBytes = 4096;

// Starts a cluster of nodes with one shard each, and appends records through all nodes to all
// partitions of a topic. Returns the bytes that the busiest node sends and receives for each
// record, including those from clients and the traffic at rest.
double busiest_bytes_per_record(uint32_t nodes);

}  // namespace asterias::sim
