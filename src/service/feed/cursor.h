// service/feed/cursor.h: where a reader of the feed goes on, in each part. Users treat its text as
// opaque. A checksum refuses a text that was cut or that another cluster made.
#pragma once

#include <string>

#include "core/feed/event.h"

namespace asterias::feed {

using Cursor = std::vector<std::pair<KeyspaceId, Position>>;  // ascending

// Only digits, letters, dots and hyphens.
std::string text_of(const Cursor& cursor, std::string_view cluster);
std::optional<Cursor> cursor_of(std::string_view text, std::string_view cluster);

}  // namespace asterias::feed
