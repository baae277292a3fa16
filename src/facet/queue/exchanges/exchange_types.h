// facet/queue/exchanges/exchange_types.h: the types x-delayed-message and x-consistent-hash.
#pragma once

#include <functional>

#include "facet/queue/names.h"
#include "facet/queue/records.h"

namespace asterias::queue {

// The exchange type x-delayed-message.
// 1. Such an exchange owns a queue that no client can use. It routes a message with a positive
//    header x-delay to that queue, where it waits like any delayed message.
// 2. When the message is due, its x-delay is negated, so that it is not delayed a second time. The
//    exchange then routes it by the bindings that exist at that time.
// Threading: pure functions.

inline constexpr std::string_view kDelayedType = "x-delayed-message";

// Returns the delay that the headers ask for, or 0 for none.
uint64_t delay_ms_in(const amqp::Table& headers);
Bytes with_negated_delay(const Bytes& properties);
// Returns the queue of a delayed exchange. `unique` is a number that is used nowhere else.
Definition queue_of_delays(const Name& exchange, uint64_t unique);

// The exchange type x-consistent-hash. The key of a binding is its weight. A message goes to the
// binding with the best score for the message's key (weighted rendezvous hashing; Schindelhauer and
// Schomaker, SPAA 2005). So the choice needs no stored ring, and a binding that comes or goes moves
// only its own keys.
// Threading: pure functions.
struct Share {
    Binding binding;
    double weight = 1;
};

// Checks the arguments hash-header and hash-property of an exchange.
Checked<> check_hash_arguments(const Bytes& arguments);
// Returns the weight that the key of a binding gives.
Checked<uint64_t> weight_of(const Bytes& key);
// Hashes what the arguments of the exchange choose, which by default is the routing key.
uint64_t hash_of_message(const Bytes& arguments, const Bytes& routing_key,
                         const std::function<const amqp::Properties&()>& properties);
// Returns the position of the share that receives the hash. Requires: there is a share.
size_t share_for(uint64_t hash, const std::vector<Share>& shares);

}  // namespace asterias::queue
