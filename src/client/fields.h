// client/fields.h: reads the JSON answer of a node. A field that is missing is empty.
#pragma once

#include <cstdlib>

#include "wire/json/json.h"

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

// `"name":"value"` or `"name":value` in flat JSON made by our own status; empty if not there.
inline std::string json_field(const std::string& json, const std::string& name, size_t from = 0) {
    const std::string mark = "\"" + name + "\":";
    size_t at = json.find(mark, from);
    if (at == std::string::npos) return "";
    at += mark.size();
    if (json[at] == '"') {
        std::string text;
        for (++at; at < json.size() && json[at] != '"'; ++at)
            text += json[at] == '\\' && at + 1 < json.size() ? json[++at] : json[at];
        return text;
    }
    return json.substr(at, json.find_first_of(",}]", at) - at);
}

}  // namespace asterias::app
