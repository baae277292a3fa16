// edge/shared/feed/pages.h: the replies of ASTERIAS.FEED, for the doors that pass its events on to
// a queue or a topic. Threading: pure functions.
#pragma once

#include <string>

#include "core/store/command.h"

namespace asterias::edge {

// The member of a reply that is a map, or nil.
const kv::Reply& member_of(const kv::Reply& map, std::string_view name);

// It leaves out the cursor.
std::string json_of_event(const kv::Reply& event);
// `error` begins with COMPACTED.
std::string reason_of_gap(std::string_view error);
std::string json_of_gap(std::string_view reason);

}  // namespace asterias::edge
