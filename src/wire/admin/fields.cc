#include "wire/admin/fields.h"

#include <algorithm>

namespace asterias::admin::detail {

std::string_view alias_of(std::string_view name) {
    if (name == "door") return "resp";
    if (name == "heard") return "reachable";
    return name == "unled" ? "leaderless" : "";
}

std::string_view take_name(std::string_view& names) {
    const std::string_view name = names.substr(0, names.find(','));
    names.remove_prefix(std::min(names.find_first_not_of(", ", name.size()), names.size()));
    return name;
}

}  // namespace asterias::admin::detail
