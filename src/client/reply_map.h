// client/reply_map.h: reads a reply that is a map, which RESP2 sends as an array of names and
// values. Threading: pure functions.
#pragma once

#include <string>

#include "proto/resp/reply_parser.h"

namespace asterias::app {

// A member that is missing reads as a null value.
inline const resp::Value& part_of(const resp::Value& map, std::string_view name) {
    static const resp::Value kNone;
    for (size_t i = 0; i + 1 < map.items.size(); i += 2)
        if (map.items[i].text.view() == name) return map.items[i + 1];
    return kNone;
}

inline std::string text_in(const resp::Value& map, std::string_view name) {
    const resp::Value& value = part_of(map, name);
    return value.kind == resp::ValueKind::Integer ? std::to_string(value.integer)
                                                  : value.text.str();
}

}  // namespace asterias::app
