// facet/queue/routing.h: finds the queues of a message. The bindings of an exchange lie in the
// order of the words of their patterns. So a direct exchange reads only those that match, and a
// topic exchange walks them like a trie.
#pragma once

#include <functional>

#include "facet/queue/limits.def"
#include "facet/queue/store.h"

namespace asterias::queue {

// The words of a pattern, as they stand in the key of a binding.
std::string path_of(std::string_view pattern);
Checked<> check_binding(Routing routing, const Bytes& arguments);

struct Letter {
    const Bytes& exchange;  // a full name
    const std::vector<Bytes>& keys;
    std::function<amqp::Table()> headers;  // called only for a headers exchange
};
// The ids of the queues, ascending. Each of them exists.
Checked<std::vector<uint64_t>> route(Store& store, const Letter& letter);

}  // namespace asterias::queue
