#include "facet/geo/search.h"

#include <algorithm>
#include <cmath>
#include <queue>
#include <tuple>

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

constexpr uint64_t kReadAtOnce = 32;   // members of a cell
constexpr uint64_t kMemberWork = 128;  // of a distance, as View::expect() counts

// What is left to be read of a cell.
struct Lead {
    double meters = 0;  // that its members have at least; 0 unless the nearest are wanted
    size_t area = 0;
    Bytes from;  // a position in the set
    Cell cell;

    bool operator>(const Lead& other) const {
        return std::tie(meters, area, from) > std::tie(other.meters, other.area, other.from);
    }
};

class Search {
public:
    Search(SortedSet& set, const Query& query, View& view)
        : set_(set),
          query_(query),
          view_(view),
          seeks_nearest_(query.order == Order::NearestFirst && !query.takes_any &&
                         query.count < set.size()) {}

    std::optional<std::vector<Hit>> run() {
        const std::vector<Cell> cover = query_.shape.cover();
        for (size_t area = 0; area < cover.size(); ++area)
            add_lead(cover[area], area, {});
        while (!leads_.empty() && !has_enough()) {
            const Lead lead = leads_.top();
            leads_.pop();
            follow(lead);
            if (bytes_ > kReplyBytesMax) return std::nullopt;
        }
        if (query_.order != Order::AsStored) std::ranges::sort(hits_, before_);
        return std::move(hits_);
    }

private:
    struct Before {
        bool farthest_first;
        bool operator()(const Hit& a, const Hit& b) const {
            if (a.meters != b.meters) return (a.meters < b.meters) != farthest_first;
            return std::tie(a.area, a.scored.score, a.scored.member) <
                   std::tie(b.area, b.scored.score, b.scored.member);
        }
    };

    bool is_full() const { return hits_.size() == query_.count; }

    bool has_enough() const {
        if (!is_full()) return false;
        return query_.takes_any || (seeks_nearest_ && leads_.top().meters > hits_.front().meters);
    }

    // The members before `from` have been read.
    void add_lead(const Cell& cell, size_t area, const Bytes& from) {
        if (from >= position(cell.end_score())) return;
        if (const auto meters = query_.shape.meters_at_least(cell))
            leads_.push({seeks_nearest_ ? *meters : 0, area,
                         std::max(from, position(cell.first_score())), cell});
    }

    void follow(const Lead& lead) {
        uint64_t read = 0;
        bool was_taken = false;
        Scored last;
        set_.visit({lead.from, position(lead.cell.end_score())}, Direction::Up, kReadAtOnce,
                   [&](const Scored& scored) {
                       ++read;
                       last = scored;
                       was_taken = take(scored, lead.area);
                       return true;
                   });
        view_.expect(read * kMemberWork);
        if (read < kReadAtOnce) return;
        const Bytes rest = next_key(position(last));
        if (lead.cell.level < kFinestLevel) {
            for (unsigned number = 0; number < 4; ++number)
                add_lead(lead.cell.quarter(number), lead.area, rest);
        } else if (was_taken) {  // all members of this cell are at one point
            add_lead(lead.cell, lead.area, rest);
        }
    }

    // Once there are enough hits, they are a heap with the worst one in front.
    bool take(const Scored& scored, size_t area) {
        if (is_full() && query_.takes_any) return false;
        const auto meters = query_.shape.meters_to(point_of(scored.score));
        if (!meters) return false;
        Hit hit{scored, *meters, area};
        const bool replaces = is_full();
        if (replaces) {
            if (!before_(hit, hits_.front())) return false;
            std::ranges::pop_heap(hits_, before_);
            bytes_ -= reply_bytes(hits_.back().scored.member.size());
            hits_.pop_back();
        }
        bytes_ += reply_bytes(scored.member.size());
        hits_.push_back(std::move(hit));
        if (replaces)
            std::ranges::push_heap(hits_, before_);
        else if (is_full() && !query_.takes_any)
            std::ranges::make_heap(hits_, before_);
        return true;
    }

    SortedSet& set_;
    const Query& query_;
    View& view_;
    const bool seeks_nearest_;
    const Before before_{query_.order == Order::FarthestFirst};
    std::priority_queue<Lead, std::vector<Lead>, std::greater<>> leads_;
    std::vector<Hit> hits_;
    size_t bytes_ = 0;
};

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

std::optional<std::vector<Hit>> search(SortedSet& set, const Query& query, View& view) {
    Query ordered = query;
    if (query.order == Order::AsStored && query.count != UINT64_MAX && !query.takes_any)
        ordered.order = Order::NearestFirst;
    return Search(set, ordered, view).run();
}

}  // namespace asterias::kv::geo
