#include "service/cluster/feature.h"

#include <algorithm>

#include "base/text.h"

namespace asterias::node {
namespace {

std::string escaped_with_backslash(std::string_view text, std::string_view characters) {
    std::string out;
    for (const char c : text)
        out.append(characters.contains(c), '\\').append(1, c);
    return out;
}

}  // namespace

port::Task<Spreads> all_in_groups(ClusterAccess&) { co_return Spreads(); }

const Feature* Features::of(std::string_view keyspace) const {
    const auto found = std::ranges::find(all, kv::facet_of(keyspace), &Feature::facet);
    return found == all.end() ? nullptr : &*found;
}

std::string metric_header(const std::string& name, std::string_view help) {
    return "# HELP " + name + " " + std::string(help) + "\n# TYPE " + name +
           (name.ends_with("_total") ? " counter\n" : " gauge\n");
}

// A label must be UTF-8. The first escape keeps a name with a control character apart from a name
// that spells the character out. The second escape is required by the format.
std::string metric_label(std::string_view name) {
    const std::string shown = without_controls(escaped_with_backslash(name, "\\"));
    return "\"" + escaped_with_backslash(shown, "\\\"") + "\"";
}

}  // namespace asterias::node
