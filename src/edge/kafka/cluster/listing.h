// edge/kafka/cluster/listing.h: lets coroutines read and change the list of topics (edge/topic).
#pragma once

#include "edge/kafka/exchange.h"
#include "edge/shared/gateway.h"
#include "edge/topic/topics.h"

namespace asterias::edge_kafka {

// Runs `call(topics, callback)` and awaits the callback's result. `parts` must outlive the task.
template <typename T, typename Call>
port::Task<Result<T>> ask_topics(Parts& parts, Call call, Duration timeout = kRequestTimeMax) {
    struct Asked {
        Wait wait;
        Result<T> result = fail(Errc::Timeout, "UNKNOWN no answer came within the timeout");
        edge::Anchor<Asked> anchor{*this};
    } asked{Wait(parts.bells)};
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

// Like ask_topics(), but repeats a change that found no leader, until the timeout of the request.
// The exchange must outlive the task.
template <typename Call>
port::Task<Result<edge::TopicPtr>> change_topic(Exchange& exchange, Call call) {
    constexpr Duration kPause = milliseconds(100);
    const Instant deadline = exchange.now() + exchange.timeout;
    for (Wait wait = exchange.new_wait();;) {
        auto result =
            co_await ask_topics<edge::TopicPtr>(exchange.parts, call, deadline - exchange.now());
        if (result || !is_passing(result.error()) || wait.has_ended() ||
            exchange.now() + 2 * kPause > deadline ||
            !exchange.parts.brokers.beyond_reach().empty())
            co_return result;
        co_await wait.until(exchange.now() + kPause);
    }
}

// Maps the result of a topic change to a Kafka error. `invalid` is the code for a bad argument.
Fault fault_of(const Result<edge::TopicPtr>& result, Code invalid);
// Returns an error if the topic name is invalid, or if the user may not take the action on it.
Fault check_change(Exchange& exchange, Action action, const std::string& name);

// Returns all settings of the topic, as Kafka shows them.
std::vector<kafka::describe_configs::ShownSetting> settings_of(const topic::Topic& topic);

inline edge::Topics::Mode mode_of(bool only_validates) {
    return only_validates ? edge::Topics::Mode::Trial : edge::Topics::Mode::Change;
}

}  // namespace asterias::edge_kafka
