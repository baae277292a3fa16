// facet/geo/words.h: points, units and distances in arguments and replies.
#pragma once

#include <span>

#include "core/store/arguments.h"
#include "facet/geo/grid.h"

namespace asterias::kv::geo {

// These two return an error if the words are wrong. `words` begins with a longitude and a latitude.
std::optional<Reply> parse_point(std::span<const Bytes> words, Point& point);
std::optional<Reply> parse_unit(const Bytes& word, double& meters);

Reply point_reply(Point point);
// With four digits behind the point.
Reply distance_reply(double distance);

}  // namespace asterias::kv::geo
