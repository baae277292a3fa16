// tool/dev/regions.h: the regions of `asterias dev --regions`, and the distances between them.
// Nodes take the regions in turn, so the founders of a cluster cover all regions.
// Threading: values.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/result.h"

namespace asterias::app {

class Regions {
public:
    static constexpr uint64_t kUsualDistanceMs = 50;

    // Reads the values of --regions and --distances. Errors: InvalidArgument.
    static Result<Regions> parse(const std::string& names, const std::string& distances);

    const std::vector<std::string>& names() const { return names_; }
    // These take the index of a node, and return an empty name if there are no regions.
    std::string region_of(size_t node) const;
    std::string zone_of(size_t node) const;
    // The round trip between two nodes, or between the regions with these indexes.
    uint64_t distance_ms(size_t a, size_t b) const;

private:
    Result<> add_distance(const std::string& text);

    std::vector<std::string> names_;
    std::map<std::pair<size_t, size_t>, uint64_t> distances_ms_;  // the lower index comes first
};

}  // namespace asterias::app
