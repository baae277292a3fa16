// service/fragment/plan.h: where the fragments of a chunk go, and what a stripe needs.
// Threading: pure functions.
#pragma once

#include "core/placement/goal.h"
#include "facet/chunk/stripe.h"

namespace asterias::fragment {

struct Holder {
    enum class Presence : uint8_t { Up, Down, Lost };  // Lost: down for longer than replace-after

    NodeId node{};
    std::string zone{};
    Presence presence = Presence::Up;
    bool is_active = true;  // false while it is drained or removed, or if the goal forbids it
    bool accepts = true;    // it is up and active, and has a disk with room
    std::string region{};
    bool has_reserve = false;  // it is up and active, and takes a fragment that frees a larger one
    bool is_slow = false;
};
using Holders = std::vector<Holder>;
using placement::Goal;

// Returns the nodes that the code needs besides the `taken` ones, as far as nodes accept fragments.
// Each suits the goal best, given those so far. Different chunks prefer different nodes, but in a
// bounded number of ways, so that a census stays small.
std::vector<NodeId> choose(const Holders& holders, chunk::ChunkAddress place, chunk::Code code,
                           const Goal& goal = {}, const std::vector<NodeId>& taken = {});
// Returns the code that the nodes can take now. That is the log if a stripe would not survive the
// loss of a node, unless the cluster has only one.
chunk::Code possible_code(const Holders& holders, chunk::Code wanted);

struct Plan {
    enum class Step : uint8_t {
        None,
        Rebuild,  // the code stays, and `targets` get fragments
        Recode,   // the chunk is stored anew with `code`, on `targets`
    };
    Step step = Step::None;
    chunk::Code code{};
    std::vector<NodeId> targets{};  // by position, or 0 where the fragment stays as it is
    int margin = 0;                 // further fragments that may be lost; negative if unreadable
    uint8_t promised = 0;           // the margin that the cluster could give
    bool replaces = false;          // the targets may use their reserve
};
// `is_there` says for each fragment whether its node has answered that it has the fragment.
Plan plan_for(const chunk::Row& row, const std::vector<bool>& is_there, chunk::Code wanted,
              const Holders& holders, const Goal& goal = {});
// A blob that several buckets share gets the code that needs the fewest nodes to be read.
chunk::Code safer_of(chunk::Code one, chunk::Code other);

}  // namespace asterias::fragment
