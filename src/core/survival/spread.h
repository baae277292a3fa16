// core/survival/spread.h: where some data lies now, and which of those nodes it needs.
// Threading: values.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"

namespace asterias::survival {

// A disk fails no more than its node, so the two have the same margins.
enum class Domain : uint8_t { Node, Zone, Region };

// The condition that at least `count` of these nodes remain.
struct Need {
    std::vector<NodeId> nodes{};
    uint32_t count = 1;
};

// Data that needs the same nodes. One failed disk costs it at most one holder.
struct Spread {
    std::string what;               // such as "large files"
    std::vector<NodeId> holders{};  // the nodes that answer, and are known to have their share
    uint32_t needed = 1;            // the data is lost if fewer holders remain
    uint32_t promised = 0;          // the failures of nodes that it should survive

    // The nodes that answer, and are still getting their share. Those of a group are not listed.
    std::vector<NodeId> behind{};
    // The nodes that do not answer, and may have taken writes that no other node has.
    std::vector<NodeId> unheard{};
    std::string lack{};  // says why a node is no holder, such as "node 3 does not answer"
    // Further conditions, under which no write is lost, and under which the data is served.
    std::vector<Need> to_keep{}, to_serve{};
    std::optional<uint32_t> promised_serving{};  // if that differs from `promised`
    Domain goal = Domain::Node;      // an operator demands that it survives one of these
    bool is_regional = false;        // an operator keeps it in one region
    bool may_lose_latest = false;    // its mode allows the loss of the latest writes
    bool uses_further_disks = true;  // or else it lies only in the data directories
    bool is_raft_group = false;
    GroupId group{};  // of its keyspace, if it is one
};

struct Spreads {
    std::vector<Spread> all{};
    std::string unknown{};  // why `all` may be incomplete or outdated, or empty
};

}  // namespace asterias::survival
