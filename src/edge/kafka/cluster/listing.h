// edge/kafka/cluster/listing.h: the list of topics as coroutines read and change it, the IDs of
// topics, and the brokers of their partitions.
#pragma once

#include <map>

#include "edge/kafka/exchange.h"
#include "edge/shared/gateway.h"
#include "edge/topic/topics.h"

namespace asterias::edge_kafka {

// Lets coroutines read and change the list of topics (edge/topic).

// Runs `call(topics, callback)` and awaits the callback's result. `parts` must outlive the task.
template <typename T, typename Call>
port::Task<Result<T>> ask_topics(KafkaParts& parts, Call call, Duration timeout = kRequestTimeMax) {
    struct Asked {
        Wait wait;
        Result<T> result = fail(Errc::Timeout, "UNKNOWN no answer came within the timeout");
        edge::Anchor<Asked> anchor{*this};
    } asked{Wait(parts.kafka_notifications)};
    if (!asked.wait.has_ended())
        call(edge::topics_of(parts.gateway), [weak = asked.anchor.weak()](Result<T> result) {
            if (!weak.get()) return;
            weak.get()->result = std::move(result);
            weak.get()->wait.wake();
        });
    co_await asked.wait.until(parts.gateway.now() + timeout);
    if (!asked.result) parts.gateway.recorder.count_refusal(asked.result.error().context);
    co_return std::move(asked.result);
}

// Whether nothing was done, for a reason that will pass.
bool is_passing(const Error& error);
// Waits briefly before a change that has found no leader is repeated. Returns false if the request
// should give up instead. The exchange must outlive the task.
port::Task<bool> pause_for_retry(Exchange& exchange, Instant deadline);

// One topic of a request that changes topics.
struct TopicChange {
    Fault fault{};  // if it is set beforehand, the order is not carried out
    edge::Topics::Order order{};
    edge::TopicPtr topic{};  // the topic after the change, or the deleted one
};
// Carries out the orders, and repeats those that find no leader. Each round of orders gets the
// timeout of the request, so that a long request that advances does not fail. `invalid` is the code
// for a bad argument. The references must outlive the task.
port::Task<> change_topics(Exchange& exchange, std::vector<TopicChange>& changes,
                           bool only_validates, Code invalid);

// Maps the error of a topic change to a Kafka error. `invalid` is the code for a bad argument.
Fault fault_of(const Error& error, Code invalid);
// Returns an error if the topic name is invalid, or if the user may not take the action on it.
Fault check_change(Exchange& exchange, Action action, const std::string& name);

// Kafka refuses the elements that have the same key, in one answer. This keeps the first
// of them, and returns for each remaining element whether it had duplicates.
template <typename Element>
std::vector<bool> drop_duplicates(std::vector<Element>& all, auto key_of) {
    std::map<decltype(key_of(all[0])), size_t> places;
    std::vector<bool> is_repeated;
    for (Element& one : std::exchange(all, {})) {
        const auto [place, is_new] = places.try_emplace(key_of(one), all.size());
        if (is_new) all.push_back(std::move(one));
        is_repeated.resize(all.size());
        is_repeated[place->second] = !is_new;
    }
    return is_repeated;
}

inline edge::Topics::Mode mode_of(bool only_validates) {
    return only_validates ? edge::Topics::Mode::Trial : edge::Topics::Mode::Change;
}

// The IDs by which later versions of the protocol name topics.
// Threading: one shard.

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

// The brokers that a response names for each partition.
// Threading: one shard.

// A leader epoch lets a client notice that a new leader has reused offsets, and keeps it from a
// deposed leader. Here no offset is ever reused, and any node serves any partition. An epoch that
// rose with each election would fall in a restore, and clients would then ignore our metadata.
inline constexpr int32_t kLeaderEpoch = 0;

class Placement {
public:
    struct PartitionPlacement {
        int32_t leader = -1;
        Replicas replicas{};  // the leader is first, since tools take the first as preferred
        std::vector<int32_t> offline{};
    };

    // `serving` are the brokers that may be named as leaders. `parts` must outlive the placement.
    Placement(KafkaParts& parts, std::vector<Broker> serving)
        : brokers(std::move(serving)), parts_(parts), unreachable_(parts.brokers.unreachable()) {}
    // Waits briefly for the nodes if their last survey is old, or lacks a group of these topics.
    // The exchange must outlive the task.
    static port::Task<Placement> of(Exchange& exchange, std::vector<edge::TopicPtr> topics);

    const PartitionPlacement& of(const topic::Topic& topic, int32_t index);
    // This node names itself as the controller, because any node can serve those requests.
    int32_t controller() const;

    std::vector<Broker> brokers;

private:
    KafkaParts& parts_;
    std::vector<int32_t> unreachable_;
    std::map<kv::Facet, PartitionPlacement> places_;
};

}  // namespace asterias::edge_kafka
