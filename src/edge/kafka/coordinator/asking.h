// edge/kafka/coordinator/asking.h: what the handlers of groups and transactions share: calls of the
// keyspace @consumers with Kafka's codes, rights, and the IDs of topics.
// Threading: one shard. The exchange outlives each task.
#pragma once

#include "edge/kafka/exchange.h"
#include "facet/consumer/calls.h"
#include "facet/topic/calls.h"

namespace asterias::edge_kafka {

template <typename T>
using Coded = std::expected<T, Code>;

// Requires: the reply is an error. An error of the cluster becomes CoordinatorNotAvailable, which
// leaves the outcome open in Kafka too. Clients then repeat the request, which is harmless.
// These responses have no text, so a limit or an unexpected error is named in the node's log.
Code coordinator_code(Exchange& exchange, const kv::Reply& reply);

template <typename Request>
Coded<typename Request::Result> coded_result(Exchange& exchange, const kv::Reply& reply) {
    auto result = consumer::result_of<Request>(reply);
    if (!result) return std::unexpected(coordinator_code(exchange, reply));
    return std::move(*result);
}

template <typename Request>
port::Task<Coded<typename Request::Result>> consult(Exchange& exchange, Request request) {
    const kv::Reply reply = co_await exchange.run(consumer::command_of(request));
    co_return coded_result<Request>(exchange, reply);
}

template <typename T>
Code code_in(const Coded<T>& result) {
    return result ? Code::None : result.error();
}

// Whether the user may be a member of the group, and commit its offsets.
bool may_use_group(Exchange& exchange, std::string_view group);
bool may_use_transactions(Exchange& exchange, std::string_view transactional_id);

// The broker to which clients are sent, so that their calls need no further hop.
port::Task<Coded<Broker>> find_coordinator(Exchange& exchange);

struct KnownTopic {
    uint64_t id = 0;
    int32_t partitions = 0;
    kv::Striping striping{};

    bool has(int32_t index) const { return index >= 0 && index < partitions; }
};
using KnownTopics = std::map<std::string, KnownTopic>;
// Fills in the topics as the leader of their list has them now. One that does not exist has no
// partitions.
port::Task<Coded<KnownTopics>> learn_topics(Exchange& exchange, KnownTopics topics);

// Returns the names of a request's topics, for learn_topics().
KnownTopics names_in(const auto& topics) {
    KnownTopics all;
    for (const auto& topic : topics)
        all[topic.name];
    return all;
}

// Gives the code to all partitions that have none.
void fail_rest(std::vector<kafka::TopicCodes>& topics, Code code);

}  // namespace asterias::edge_kafka
