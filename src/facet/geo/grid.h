// facet/geo/grid.h: points on the earth, and the grid that turns them into scores.
//
// A grid of level n has 2^n columns of longitudes and 2^n rows of latitudes. The geohash of a cell
// has the bits of its column and its row in turn, so the points of a cell have neighbouring scores.
// The score of a point is the geohash of its cell at the finest level. The constants, and the order
// in which numbers are rounded, are facts of Redis' format: scores and distances equal those of
// Redis.
#pragma once

#include <cstdint>
#include <numbers>
#include <span>
#include <string>

#include "core/store/arguments.h"

namespace asterias::kv::geo {

inline constexpr double kLongitudeMost = 180, kLatitudeMost = 85.05112878;  // as in Web Mercator
inline constexpr double kEarthMeters = 6372797.560856;                      // the radius
inline constexpr double kRadiansPerDegree = std::numbers::pi / 180;
inline constexpr unsigned kFinestLevel = 26;

// In degrees.
struct Point {
    double longitude = 0, latitude = 0;

    bool is_on_grid() const;
};

struct Rectangle {
    double west = 0, east = 0, south = 0, north = 0;
};

// A point on the eastern or northern edge of the grid lies in a column or row behind the last one.
struct Cell {
    uint32_t column = 0, row = 0;
    unsigned level = kFinestLevel;

    // Requires: the point is on the grid.
    static Cell around(Point point, unsigned level);
    Rectangle bounds() const;
    // The cell so many columns to the east and rows to the north. The grid wraps around.
    Cell moved(int columns, int rows) const;
    // One of its four parts, which are numbered in the order of their scores.
    Cell quarter(unsigned number) const;
    // Its points have first_score() <= score < end_score().
    double first_score() const;
    double end_score() const;
    bool operator==(const Cell&) const = default;
};

double score_at(Point point);
// The middle of the cell. Any score stands for some point on the grid.
Point point_of(double score);
// The usual eleven letters, for which latitudes reach from pole to pole.
std::string geohash_text(Point point);

// On a great circle.
double meters_between(Point from, Point to);
// On a meridian.
double meters_between_latitudes(double from, double to);

// Points, units and distances in arguments and replies.

// These two return an error if the words are wrong. `words` begins with a longitude and a latitude.
std::optional<Reply> parse_point(std::span<const Bytes> words, Point& point);
std::optional<Reply> parse_unit(const Bytes& word, double& meters);

Reply point_reply(Point point);
// With four digits behind the point.
Reply distance_reply(double distance);

}  // namespace asterias::kv::geo
