#include "app/admin/arguments.h"

#include <charconv>

namespace asterias::app {

std::optional<uint64_t> whole_number(std::string_view text) {
    uint64_t number = 0;
    const auto [end, ec] = std::from_chars(text.begin(), text.end(), number);
    if (text.empty() || ec != std::errc() || end != text.end()) return std::nullopt;
    return number;
}

std::string Arguments::text(const std::string& name) const {
    const auto value = values.find(name);
    return value == values.end() ? "" : value->second;
}

Result<std::string> Arguments::required(const std::string& name) const {
    if (!has(name)) return fail(Errc::InvalidArgument, name + " is missing");
    return text(name);
}

Result<uint64_t> Arguments::number(const std::string& name) const {
    if (!has(name)) return 0;
    if (const auto value = whole_number(text(name))) return *value;
    return fail(Errc::InvalidArgument, name + ": '" + text(name) + "' is not a number");
}

}  // namespace asterias::app
