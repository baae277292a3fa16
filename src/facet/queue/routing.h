// facet/queue/routing.h: finds the queues that receive a message. The bindings of an exchange are
// sorted by the words of their patterns. So a direct exchange reads only the matching bindings, and
// a topic exchange walks them like a trie.
#pragma once

#include <functional>

#include "facet/queue/limits.def"
#include "facet/queue/store.h"

namespace asterias::queue {

// Encodes the words of a pattern as they appear in the key of a binding.
std::string path_of(std::string_view pattern);
Checked<> check_binding(Routing routing, const Bytes& arguments);

struct Letter {
    const Bytes& exchange;              // the full name of the exchange
    const std::vector<Bytes>& keys;     // the routing key is the last one
    std::function<Bytes()> properties;  // called only if the route depends on them
};
// Returns the ids of the queues that receive the message, ascending. Each of these queues exists.
Checked<std::vector<uint64_t>> route(Store& store, const Letter& letter);

}  // namespace asterias::queue
