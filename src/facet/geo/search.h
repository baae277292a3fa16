// facet/geo/search.h: finds the members of a sorted set that lie in a shape.
//
// The search reads a few members of a cell. If there are more, it goes on in those quarters of the
// cell that can hold a result. So it reads no member twice, and few that it does not return.
#pragma once

#include <optional>
#include <vector>

#include "facet/geo/grid.h"
#include "facet/zset/sorted_set.h"

namespace asterias::kv::geo {

// The circle or box in which a search looks, and the cells that cover it.
struct Shape {
    Point centre;
    bool is_box = false;
    // From the centre to the edges, in meters. Both are the radius of a circle.
    double half_width = 0, half_height = 0;

    // The distance of the point from the centre, or nothing if it lies outside.
    std::optional<double> meters_to(Point point) const;
    // No point of the cell is nearer to the centre. Returns nothing if all of them lie outside.
    std::optional<double> meters_at_least(const Cell& cell) const;
    // The cell of the centre and those of its neighbours that Redis reads, in Redis' order.
    std::vector<Cell> cover() const;
};

enum class Order : uint8_t { AsStored, NearestFirst, FarthestFirst };

struct Query {
    Shape shape;
    Order order = Order::AsStored;
    uint64_t count = UINT64_MAX;  // without an order and `takes_any`, the nearest ones
    bool takes_any = false;       // the first `count` members that are found are put in order
};

struct Hit {
    Scored scored;
    double meters = 0;
    size_t area = 0;  // the number of the cell of the cover in which it lies
};

// Members at the same distance come in the order of the cover, and of the set within a cell.
// Returns nothing if their names exceed kReplyBytesMax. `view` is told of the work.
std::optional<std::vector<Hit>> search(SortedSet& set, const Query& query, View& view);

}  // namespace asterias::kv::geo
