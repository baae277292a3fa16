// edge/kafka/api.h: one API of Kafka's protocol, with the versions that the door serves.
#pragma once

#include <span>
#include <vector>

#include "port/task.h"
#include "proto/kafka/frame.h"

namespace asterias::edge_kafka {

using kafka::ApiKey, kafka::Code, kafka::Fault;

class Exchange;

struct Api {
    ApiKey key;
    std::string_view name;
    int16_t version_min, version_max;
    // Reads Exchange::in, and writes the body of the response to Exchange::out. If the reader has
    // failed, it returns without doing anything, and the connection is closed. The exchange
    // outlives the task.
    port::Task<> (*serve)(Exchange&);
    int16_t flexible_from = INT16_MAX;
};

// Those of consumer groups and transactions (coordinator/).
std::span<const Api> coordinator_apis();
// All of them, in the order of their keys.
std::vector<const Api*> all_apis();
// Null if the door does not have it.
const Api* find_api(ApiKey key);

}  // namespace asterias::edge_kafka
