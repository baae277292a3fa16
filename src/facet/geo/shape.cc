#include "facet/geo/shape.h"

#include <algorithm>
#include <cmath>

namespace asterias::kv::geo {
namespace {

// The finest level at which three cells in a row are likely to span a circle.
unsigned likely_level(double radius, double latitude) {
    constexpr double kHalfMapMeters = 20037726.37;
    constexpr int kFinest = kFinestLevel;
    if (radius == 0) return kFinest;
    int level = -1;
    while (level < 2 * kFinest && std::ldexp(radius, level + 1) < kHalfMapMeters)
        ++level;
    level -= (std::abs(latitude) > 66) + (std::abs(latitude) > 80);  // cells are narrow there
    return static_cast<unsigned>(std::clamp(level, 1, kFinest));
}

// A shape spans most longitudes at the edge that is nearer to a pole.
Rectangle bounds_of(const Shape& shape) {
    const auto [longitude, latitude] = shape.centre;
    const double up = shape.half_height / kEarthMeters / kRadiansPerDegree;
    const double widest_at = latitude < 0 ? latitude - up : latitude + up;
    const double across = shape.half_width / kEarthMeters /
                          std::cos(widest_at * kRadiansPerDegree) / kRadiansPerDegree;
    return {longitude - across, longitude + across, latitude - up, latitude + up};
}

bool reaches_beyond_neighbours(const Rectangle& wanted, const Cell& middle) {
    return wanted.north > middle.moved(0, 1).bounds().north ||
           wanted.south < middle.moved(0, -1).bounds().south ||
           wanted.east > middle.moved(1, 0).bounds().east ||
           wanted.west < middle.moved(-1, 0).bounds().west;
}

// The shorter way round.
double degrees_to_column(double longitude, const Rectangle& cell) {
    const double from_middle = std::abs(longitude - (cell.west + cell.east) / 2);
    const double shorter = std::min(from_middle, std::abs(360 - from_middle));
    return std::max(0.0, shorter - (cell.east - cell.west) / 2);
}

double meters_of_chord(double half_chord) {
    // More than the rounding of any score and any distance, also at the far side of the earth.
    constexpr double kMarginMeters = 2;
    return 2 * kEarthMeters * std::asin(std::min(half_chord, 1.0)) - kMarginMeters;
}

}  // namespace

// The width of a box is measured at the latitude of the point.
std::optional<double> Shape::meters_to(Point point) const {
    if (is_box && (meters_between_latitudes(point.latitude, centre.latitude) > half_height ||
                   meters_between(point, {centre.longitude, point.latitude}) > half_width))
        return std::nullopt;
    const double meters = meters_between(centre, point);
    return is_box || meters <= half_width ? std::optional(meters) : std::nullopt;
}

// The haversine formula, with the least value that each of its terms has in the cell.
std::optional<double> Shape::meters_at_least(const Cell& cell) const {
    const Rectangle bounds = cell.bounds();
    const auto half_sine = [](double degrees) { return std::sin(degrees * kRadiansPerDegree / 2); };
    const double along =
        half_sine(std::max({0.0, bounds.south - centre.latitude, centre.latitude - bounds.north}));
    const double across = half_sine(degrees_to_column(centre.longitude, bounds));
    const double polar = std::min(std::max(-bounds.south, bounds.north), kLatitudeMost);
    const double narrowest = std::cos(polar * kRadiansPerDegree);
    if (is_box &&
        (meters_of_chord(along) > half_height || meters_of_chord(narrowest * across) > half_width))
        return std::nullopt;
    const double narrowing = std::cos(centre.latitude * kRadiansPerDegree) * narrowest;
    const double meters = meters_of_chord(std::sqrt(along * along + narrowing * across * across));
    return is_box || meters <= half_width ? std::optional(meters) : std::nullopt;
}

std::vector<Cell> Shape::cover() const {
    const Rectangle wanted = bounds_of(*this);
    const double radius = is_box ? std::hypot(half_width, half_height) : half_width;
    Cell middle = Cell::around(centre, likely_level(radius, centre.latitude));
    if (middle.level > 1 && reaches_beyond_neighbours(wanted, middle))
        middle = Cell::around(centre, middle.level - 1);
    const Rectangle has = middle.bounds();
    constexpr std::pair<int, int> kSteps[] = {{0, 0}, {0, 1},  {0, -1}, {1, 0},  {-1, 0},
                                              {1, 1}, {-1, 1}, {1, -1}, {-1, -1}};
    std::vector<Cell> cells;
    for (const auto& [east, north] : kSteps) {
        const bool is_needless =
            (east > 0 && has.east > wanted.east) || (east < 0 && has.west < wanted.west) ||
            (north > 0 && has.north > wanted.north) || (north < 0 && has.south < wanted.south);
        if (is_needless && middle.level > 1) continue;
        const Cell cell = middle.moved(east, north);
        if (std::ranges::find(cells, cell) == cells.end()) cells.push_back(cell);
    }
    return cells;
}

}  // namespace asterias::kv::geo
