// facet/geo/shape.h: the circle or box in which a search looks, and the cells that cover it.
#pragma once

#include <optional>
#include <vector>

#include "facet/geo/grid.h"

namespace asterias::kv::geo {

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

}  // namespace asterias::kv::geo
