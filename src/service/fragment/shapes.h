// service/fragment/shapes.h: what is true of many stripes at once. Stripes of one shape survive the
// same failures and need the same work. So the state of all files follows from a few shapes and the
// present state of the nodes, without a look at any fragment. Threading: pure functions.
#pragma once

#include <map>
#include <set>

#include "service/cluster/feature.h"
#include "service/fragment/plan.h"
#include "service/fragment/status.h"

namespace asterias::fragment {

inline constexpr std::string_view kLargeFiles = "large files";
inline constexpr std::string_view kBeingCounted = "the fragments of files are being counted";

struct Shape {
    GroupId group{};  // any group with the goal of the stripes
    uint8_t data = 0;
    uint8_t wanted_data = 0, wanted_parity = 0;
    std::vector<NodeId> nodes{};    // ascending
    std::vector<NodeId> lacking{};  // those of them that were asked for their fragment in vain
    auto operator<=>(const Shape&) const = default;
    WIRE_FIELDS(group, data, wanted_data, wanted_parity, nodes)

    bool is_valid() const;
};
Shape shape_of(GroupId group, const chunk::Stripe& stripe, std::vector<NodeId> lacking = {});

struct WrittenShape {
    Shape shape{};
    uint64_t change = 0;  // NodeReport::changes after the last such write
    uint64_t bytes = 0;   // of that chunk
    WIRE_FIELDS(shape, change, bytes)
};
struct WrittenShapes {
    std::vector<WrittenShape> all{};
    WIRE_FIELDS(all)
};

struct Amount {
    uint64_t bytes = 0, stored_bytes = 0;
    std::vector<uint64_t> blobs{};  // the first ones

    void add(const chunk::Row& row);
};
using Shapes = std::map<Shape, Amount>;

// The nodes as they are for the stripes of one goal.
struct Ground {
    Holders holders{};
    Goal goal{};
};
struct Assessment {
    Census census{};
    std::vector<node::Spread> spreads{};
};
// `uncounted` may lack more fragments than the shapes say. Shapes without a ground are left out.
Assessment assess(const Shapes& shapes, const std::map<GroupId, Ground>& grounds,
                  const std::set<NodeId>& uncounted);

// Returns for each fragment whether its node is up, and not among `lacking`.
std::vector<bool> presence_of(const chunk::Stripe& stripe, const Holders& holders,
                              const std::vector<NodeId>& lacking);

}  // namespace asterias::fragment
