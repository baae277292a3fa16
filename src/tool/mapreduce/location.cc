#include <algorithm>

#include "base/ascii.h"
#include "client/console/text.h"
#include "tool/mapreduce/job.h"

namespace asterias::mapreduce {
namespace {

struct Scheme {
    std::string_view prefix;
    Location::Kind kind;
};
// Location::text() prints the first scheme listed for a kind.
constexpr Scheme kSchemes[] = {{"files:", Location::Kind::Files},
                               {"keyspace:", Location::Kind::Keyspace},
                               {"topic:", Location::Kind::Topic},
                               {"s3://", Location::Kind::Files}};

}  // namespace

std::string Location::text() const {
    const auto* scheme = std::ranges::find(kSchemes, kind, &Scheme::kind);
    return scheme == std::end(kSchemes) ? name : std::string(scheme->prefix) + name;
}

Result<Location> location_of(std::string_view text) {
    const auto refuse = [text] {
        return fail(Errc::InvalidArgument,
                    "'" + app::shown(text) +
                        "' is not a location; write a local path, files:BUCKET/PATH, "
                        "keyspace:NAME, topic:NAME, or - for the standard stream");
    };
    if (text == "-") return Location{Location::Kind::Standard, "-"};
    for (const Scheme& scheme : kSchemes) {
        if (lower_case(text.substr(0, scheme.prefix.size())) != scheme.prefix) continue;
        std::string_view name = text.substr(scheme.prefix.size());
        while (name.starts_with('/'))
            name.remove_prefix(1);
        if (name.empty()) return refuse();
        return Location{scheme.kind, std::string(name)};
    }
    if (text.empty() || text.contains("://")) return refuse();
    return Location{Location::Kind::Local, std::string(text)};
}

}  // namespace asterias::mapreduce
