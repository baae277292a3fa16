// sim/world/workload/elements.h: operations on elements of collections. An element is a register
// like a key, so the models of the checkers serve for both. Its name says where it is: `sets1.4-17`
// is a member of the set `sets1.4`. A queue is a list, `queues0.2`, and values move on to
// `queues0.2-next`.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/check/history.h"

namespace asterias::sim {

// By the name of its key.
enum class Holder : uint8_t { None, Hash, Set, SortedSet, Queue };
Holder holder_of(std::string_view key);

// Commands on all elements at once, such as HGETALL and DEL.
bool is_whole(const Op& op);

// The command of an operation on a collection.
std::vector<std::string> element_command(const Op& op);
// The key of the collection.
std::string collection_in(const Op& op);

}  // namespace asterias::sim
