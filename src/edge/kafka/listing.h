// edge/kafka/listing.h: the list of topics (edge/topic), for coroutines.
#pragma once

#include "edge/kafka/exchange.h"
#include "edge/shared/gateway.h"
#include "edge/topic/topics.h"

namespace asterias::edge_kafka {

// `call` receives edge::Topics and the callback to pass to it. `parts` outlives the task.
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

// For a change of the list. `invalid` is the code for a refused argument.
Fault fault_of(const Result<edge::TopicPtr>& result, Code invalid);
// The fault if no topic can have the name, or if the user may not run `command` on it.
Fault check_change(Exchange& exchange, resp::CommandId command, const Bytes& name);

inline edge::Topics::Mode mode_of(bool only_validates) {
    return only_validates ? edge::Topics::Mode::Trial : edge::Topics::Mode::Change;
}

}  // namespace asterias::edge_kafka
