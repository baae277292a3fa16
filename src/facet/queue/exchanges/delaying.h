// facet/queue/exchanges/delaying.h: the exchange type x-delayed-message.
// 1. Such an exchange owns a queue that no client can use. It routes a message with a positive
//    header x-delay to that queue, where it waits like any delayed message.
// 2. When the message is due, its x-delay is negated, so that it is not delayed a second time. The
//    exchange then routes it by the bindings that exist at that time.
// Threading: pure functions.
#pragma once

#include "facet/queue/names.h"
#include "facet/queue/records.h"

namespace asterias::queue {

inline constexpr std::string_view kDelayedType = "x-delayed-message";

// Returns the delay that the headers ask for, or 0 for none.
uint64_t delay_ms_in(const amqp::Table& headers);
Bytes with_negated_delay(const Bytes& properties);
// Returns the queue of a delayed exchange. `unique` is a number that is used nowhere else.
Definition queue_of_delays(const Name& exchange, uint64_t unique);

}  // namespace asterias::queue
