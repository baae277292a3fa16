// app/fields.h: reads the JSON answer of a node. A field that is missing is empty.
#pragma once

#include <cstdlib>

#include "proto/json/json.h"

namespace asterias::app {

inline json::Value parsed(const std::string& body) {
    return json::parse(Bytes::copy(body)).value_or(json::Value{});
}
inline std::string text_in(const json::Value& object, std::string_view name) {
    const json::Value* field = object.find(name);
    return field ? field->text.str() : "";
}
inline uint64_t number_in(const json::Value& object, std::string_view name) {
    return std::strtoull(text_in(object, name).c_str(), nullptr, 10);
}
inline std::vector<json::Value> items_in(const json::Value& object, std::string_view name) {
    const json::Value* field = object.find(name);
    return field ? field->items : std::vector<json::Value>{};
}

}  // namespace asterias::app
