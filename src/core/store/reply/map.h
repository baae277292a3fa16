// core/store/reply/map.h: writes and reads a reply that is a map.
#pragma once

#include "core/store/reply/reply.h"

namespace asterias::kv {

class Fields {
public:
    Fields& add(std::string_view literal, Reply value) {
        map_.items.push_back(Reply::bulk(Bytes::literal(literal)));
        map_.items.push_back(std::move(value));
        return *this;
    }
    Fields& add(std::string_view literal, int64_t number) {
        return add(literal, Reply::number(number));
    }
    Reply take() { return std::move(map_); }

private:
    Reply map_ = Reply::list(Reply::Kind::Map);
};

// Requires: the names are string literals.
inline Reply map_of(std::initializer_list<std::pair<std::string_view, Reply>> fields) {
    Fields map;
    for (const auto& [name, value] : fields)
        map.add(name, value);
    return map.take();
}

// Returns nil if the map has no such member.
inline const Reply& member_of(const Reply& map, std::string_view name) {
    static const Reply kAbsent;
    for (size_t i = 0; i + 1 < map.items.size(); i += 2)
        if (map.items[i].text.view() == name) return map.items[i + 1];
    return kAbsent;
}

}  // namespace asterias::kv
