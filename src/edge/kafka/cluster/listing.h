// edge/kafka/cluster/listing.h: lets coroutines read and change the list of topics (edge/topic).
#pragma once

#include <map>

#include "edge/kafka/exchange.h"
#include "edge/shared/gateway.h"
#include "edge/topic/topics.h"

namespace asterias::edge_kafka {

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

}  // namespace asterias::edge_kafka
