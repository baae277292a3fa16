// edge/dashboard/object.h: writes a JSON object, field by field.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "wire/json/json.h"

namespace asterias::dashboard {

class Object {
public:
    Object& raw(std::string_view name, std::string_view value) {
        fields_.append(fields_.empty() ? "\"" : ",\"").append(name).append("\":").append(value);
        return *this;
    }
    Object& add(std::string_view name, uint64_t n) { return raw(name, std::to_string(n)); }
    Object& add(std::string_view name, std::string_view text) {
        return raw(name, json::quoted(text));
    }
    // `write` returns the JSON of one item.
    Object& list(std::string_view name, const auto& items, const auto& write) {
        std::string all;
        for (const auto& item : items)
            all.append(all.empty() ? "" : ",").append(write(item));
        return raw(name, "[" + all + "]");
    }
    Object& numbers(std::string_view name, const auto& items) {
        return list(name, items, [](uint64_t n) { return std::to_string(n); });
    }
    std::string text() const { return "{" + fields_ + "}"; }

private:
    std::string fields_;
};

}  // namespace asterias::dashboard
