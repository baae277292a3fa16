#include "tool/dev/regions.h"

#include <algorithm>

#include "base/ascii.h"
#include "base/text.h"
#include "base/units/units.h"
#include "tool/dev/limits.def"
#include "wire/text.h"

namespace asterias::app {

Result<Regions> Regions::parse(const std::string& names, const std::string& distances) {
    constexpr size_t kNameBytesMax = 32;
    Regions regions;
    for (const std::string_view name : wire::split(names, ",")) {
        if (!wire::is_word_with(name, "-") || name[0] < 'a' || name != lower_case(name) ||
            name.size() > kNameBytesMax || name == "all")
            return fail(Errc::InvalidArgument,
                        "--regions: '" + std::string(name) +
                            "' cannot name a region. A name begins with a letter, has up to 32 "
                            "lower-case letters, digits and hyphens, and is not 'all'");
        if (std::ranges::count(regions.names_, name) > 0)
            return fail(Errc::InvalidArgument,
                        "--regions: '" + std::string(name) + "' is given more than once");
        regions.names_.emplace_back(name);
    }
    if (regions.names_.size() > kDevRegionsMax)
        return fail(Errc::InvalidArgument,
                    "--regions takes at most " + std::to_string(kDevRegionsMax) + " names");
    for (const std::string& distance : wire::split_words(distances, ","))
        TRY(regions.add_distance(distance));
    return regions;
}

// A name may contain hyphens, so the pair is compared with all pairs.
Result<> Regions::add_distance(const std::string& text) {
    std::string_view time = text;
    const std::string_view pair = wire::take_until(time, '=');
    const auto millis = units::millis_of(time);
    if (!millis || *millis > kDistanceMsMax)
        return fail(Errc::InvalidArgument, "--distances: '" + text +
                                               "' needs a round trip from 0 to " +
                                               units::text_of_time(kDistanceMsMax) + ", as in " +
                                               std::string(pair) + "=30ms");
    for (size_t a = 0; a < names_.size(); ++a)
        for (size_t b = 0; b < names_.size(); ++b) {
            if (names_[a] + "-" + names_[b] != pair) continue;
            if (distances_ms_.emplace(std::minmax(a, b), *millis).second) return {};
            return fail(Errc::InvalidArgument,
                        "--distances: '" + std::string(pair) + "' is given more than once");
        }
    return fail(Errc::InvalidArgument, "--distances: '" + std::string(pair) +
                                           "' is not a pair of regions. Join two of " +
                                           join_text(names_, ", ") + " with a hyphen");
}

std::string Regions::region_of(size_t node) const {
    return names_.empty() ? "" : names_[node % names_.size()];
}

std::string Regions::zone_of(size_t node) const {
    return names_.empty() ? "" : region_of(node) + "-" + std::to_string(node / names_.size() + 1);
}

uint64_t Regions::distance_ms(size_t a, size_t b) const {
    if (names_.empty()) return 0;
    a %= names_.size();
    b %= names_.size();
    const auto given = distances_ms_.find(std::minmax(a, b));
    if (given != distances_ms_.end()) return given->second;
    return a == b ? 0 : kUsualDistanceMs;
}

}  // namespace asterias::app
