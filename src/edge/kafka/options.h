// edge/kafka/options.h: the settings of the Kafka port.
#pragma once

#include "edge/kafka/cluster/survey.h"
#include "edge/shared/door.h"

namespace asterias::edge_kafka {

struct Options : edge::DoorOptions {
    std::string advertise{};            // kafka-advertise: HOST or HOST:PORT
    std::string create_topics = "yes";  // kafka-create-topics
    uint32_t default_partitions = 1;    // kafka-partitions

    // No settings. The first is where clients reach this node, or empty for the address of the
    // port. The second asks all nodes, and calls back later, on the same shard.
    port::Address advertised{};
    using Found = std::move_only_function<void(Survey)>;
    std::function<void(Found)> find_brokers{};
};

// Reads HOST or HOST:PORT. Without a port, that of the result is 0. Errors: InvalidArgument.
Result<port::Address> parse_advertised(std::string_view text);

}  // namespace asterias::edge_kafka
