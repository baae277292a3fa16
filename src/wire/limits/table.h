// wire/limits/table.h: a table of the limits declared in all limits.def files (base/limits.h).
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>

namespace asterias::limits {

enum class Unit : uint8_t { Count, Bytes, Millis, Seconds, Days };

// Returns the value of the setting with this name. A time is in milliseconds.
using SettingValue = std::function<uint64_t(std::string_view name)>;

struct Limit {
    enum class Source : uint8_t { Constant, ToolConstant, Setting, Other };

    std::string_view name;  // may be empty for Source::Other
    Source source;
    Unit unit;
    uint64_t constant;
    std::string_view section, bounds, effect;
    std::string_view remark{};  // for Source::Other, the text shown as the value

    // Requires: the source is not Other.
    uint64_t value(const SettingValue& setting) const {
        return source == Source::Setting ? setting(name) : constant;
    }
};

// Returns all limits, in the order of their names.
std::span<const Limit> all();
// Returns null if no limit has this name.
const Limit* find(std::string_view name);

// Returns a text such as "10,000", "16 MiB" or "5 s".
std::string text_of(uint64_t amount, Unit unit);
// Returns the sections of docs/reference/limits.md.
std::string tables(const SettingValue& setting);

}  // namespace asterias::limits
