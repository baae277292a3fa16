// edge/shared/feed/pages.h: the replies of ASTERIAS.FEED, for the workers that pass its events on
// to a queue or a topic. Threading: pure functions.
#pragma once

#include <optional>
#include <string>

#include "core/store/command.h"

namespace asterias::edge {

inline constexpr std::string_view kForeignCursor =
    "ERR this is no cursor of the feed of this cluster; copy it whole, or leave it out to "
    "begin now";

// Returns the event as JSON, without its cursor.
std::string json_of_event(const kv::Reply& event);
// Returns why a stored cursor cannot resume, or nothing if the reply is a page or another error.
std::optional<std::string> reason_of_gap(const kv::Reply& reply);
std::string json_of_gap(std::string_view reason);

}  // namespace asterias::edge
