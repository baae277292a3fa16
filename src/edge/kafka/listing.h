// edge/kafka/listing.h: lets coroutines read and change the list of topics (edge/topic).
#pragma once

#include "edge/kafka/exchange.h"
#include "edge/shared/gateway.h"
#include "edge/topic/topics.h"

namespace asterias::edge_kafka {

// Runs `call(topics, callback)` and awaits the callback's result. `parts` must outlive the task.
template <typename T, typename Call>
port::Task<Result<T>> ask_topics(Parts& parts, Call call) {
    struct Asked {
        Wait wait;
        Result<T> result = fail(Errc::Timeout, "UNKNOWN this node is stopping");
        edge::Anchor<Asked> anchor{*this};
    } asked{Wait(parts.bells)};
    if (!asked.wait.has_ended())
        call(edge::topics_of(parts.gateway), [weak = asked.anchor.weak()](Result<T> result) {
            if (!weak.get()) return;
            weak.get()->result = std::move(result);
            weak.get()->wait.wake();
        });
    co_await asked.wait.until(parts.gateway.now() + std::chrono::hours(1));
    if (!asked.result) parts.gateway.recorder.count_refusal(asked.result.error().context);
    co_return std::move(asked.result);
}

// Maps the result of a topic change to a Kafka error. `invalid` is the code for a bad argument.
Fault fault_of(const Result<edge::TopicPtr>& result, Code invalid);
// Returns an error if the topic name is invalid, or if the user may not run `command` on it.
Fault check_change(Exchange& exchange, resp::CommandId command, const Bytes& name);

inline edge::Topics::Mode mode_of(bool only_validates) {
    return only_validates ? edge::Topics::Mode::Trial : edge::Topics::Mode::Change;
}

}  // namespace asterias::edge_kafka
