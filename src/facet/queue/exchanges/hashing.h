// facet/queue/exchanges/hashing.h: the exchange type x-consistent-hash. The key of a binding is its
// weight. A message goes to the binding with the best score for the message's key (weighted
// rendezvous hashing; Schindelhauer and Schomaker, SPAA 2005). So the choice needs no stored ring,
// and a binding that comes or goes moves only its own keys.
// Threading: pure functions.
#pragma once

#include <functional>

#include "facet/queue/records.h"

namespace asterias::queue {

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
