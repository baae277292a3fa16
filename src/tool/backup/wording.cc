// Sizes, counts and lists as the commands of backups print them.
#include <bit>
#include <cmath>

#include <fmt/format.h>

#include "client/console/text.h"
#include "tool/backup/backup.h"

namespace asterias::app {

std::string size_text(uint64_t bytes) {
    if (bytes < 1024) return count_text(bytes, "byte");
    const int unit = (63 - std::countl_zero(bytes)) / 10;
    return fmt::format("{:.1f} {}iB", std::ldexp(static_cast<double>(bytes), -10 * unit),
                       "KMGTPE"[unit - 1]);
}

std::string count_text(uint64_t count, const std::string& noun) {
    return std::to_string(count) + " " + noun + (count == 1 ? "" : "s");
}

std::string json_strings(const std::vector<std::string>& texts) {
    std::string items;
    for (const std::string& text : texts)
        items += (items.empty() ? "" : ",") + json_string(text);
    return "[" + items + "]";
}

}  // namespace asterias::app
