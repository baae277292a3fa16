// core/feed/describe.h: the events of one command, derived from its writes and its notices.
// 1. Each key whose record is written has exactly one event Put or Delete, unless all its notices
//    have an empty name.
// 2. A flush comes first, as it does among the writes.
// 3. The events take kCommandEventsBytesMax at most. Values are dropped first, then steps. If
//    the keys alone take more, there is one Overflow.
// 4. The Put of the collection of a facet has a value, too: the records of its ordered space.
#pragma once

#include "core/feed/event.h"
#include "core/feed/limits.def"
#include "core/store/evaluation.h"

namespace asterias::feed {

// The reason for a write that has no notice. `name` must have static storage.
struct Cause {
    std::string_view name;
    char family = 0;
};

// Returns the events of a command, with their place and author left empty.
Events describe(const std::vector<kv::Write>& writes, const std::vector<kv::Notice>& notices,
                Cause otherwise);
size_t bytes_of(const Events& events);

}  // namespace asterias::feed
