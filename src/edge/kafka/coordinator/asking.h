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

// Reads group, generation, member and, if `has_instance`, the instance.
consumer::Sender read_sender(kafka::Reader& in, bool has_instance);
// Begins a response with the time for which the client was held back, if its version has that.
kafka::Writer& begin_response(Exchange& exchange, int16_t throttle_from = 0);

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

// Partitions by topic, as requests list them and responses answer them.
template <typename Item>
struct ByTopic {
    struct Topic {
        std::string name;
        std::vector<Item> items;
    };
    template <typename ReadItem>
    ByTopic(kafka::Reader& in, ReadItem read_item)
        : topics(in.array([&] {
              Topic topic{in.text().str(), {}};
              topic.items = in.array(read_item);
              in.tags();
              return topic;
          })) {}

    KnownTopics names() const {
        KnownTopics all;
        for (const Topic& topic : topics)
            all[topic.name];
        return all;
    }
    // Requires: an item has `index` and `code`.
    void write_codes(kafka::Writer& out) const {
        out.count(topics.size());
        for (const Topic& topic : topics) {
            out.text(topic.name).count(topic.items.size());
            for (const Item& item : topic.items)
                out.i32(item.index).code(item.code).tags();
            out.tags();
        }
        out.tags();
    }
    // Gives the code to all items that have none.
    void fail_rest(Code code) {
        for (Topic& topic : topics)
            for (Item& item : topic.items)
                if (item.code == Code::None) item.code = code;
    }

    std::vector<Topic> topics;
};

}  // namespace asterias::edge_kafka
