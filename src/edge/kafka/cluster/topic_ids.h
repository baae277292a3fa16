// edge/kafka/cluster/topic_ids.h: the IDs by which later versions of the protocol name topics.
// Threading: one shard.
#pragma once

#include "edge/kafka/cluster/listing.h"

namespace asterias::edge_kafka {

// A topic's own ID has 64 bits. The other half of Kafka's ID is the text "Asterias".
inline constexpr uint64_t kTopicIdPrefix = 0x4173'7465'7269'6173;
inline kafka::Uuid uuid_of(uint64_t topic_id) { return {kTopicIdPrefix, topic_id}; }
// Returns 0, which no topic has, for an ID of another system.
inline uint64_t topic_id_in(kafka::Uuid id) { return id.high == kTopicIdPrefix ? id.low : 0; }

// Each element of `topics` has `id` and `name`. This fills in the names that the gateway knows.
// Returns true if no element with an ID is left without a name.
bool name_known_topics(Exchange& exchange, auto& topics) {
    bool is_complete = true;
    for (auto& one : topics) {
        if (!one.id) continue;
        one.name = edge::topics_of(exchange.parts.gateway).name_of(topic_id_in(one.id));
        is_complete &= !one.name.empty();
    }
    return is_complete;
}

// Fills in all names. An element whose ID no topic has gets an empty name. Returns false if the
// list of topics cannot be read. The references must outlive the task.
template <typename Topic>
port::Task<bool> name_topics(Exchange& exchange, std::vector<Topic>& topics) {
    if (name_known_topics(exchange, topics)) co_return true;
    std::vector<uint64_t> ids;
    for (const Topic& one : topics)
        if (one.id && one.name.empty()) ids.push_back(topic_id_in(one.id));
    const auto found = co_await ask_topics<std::vector<edge::TopicPtr>>(
        exchange.parts, [&](auto& list, auto done) { list.look_up_ids(ids, std::move(done)); });
    if (!found) co_return false;
    for (size_t next = 0; Topic & one : topics)
        if (one.id && one.name.empty())
            if (const edge::TopicPtr& topic = (*found)[next++]) one.name = topic->name;
    co_return true;
}

}  // namespace asterias::edge_kafka
