// service/rpc/versions.h: what two nodes that run different programs have in common. Each states
// its versions in its Hello (docs/internals/formats/rpc.md). Pure.
#pragma once

#include <cstdint>

#include "base/ids.h"
#include "base/result.h"

namespace asterias::rpc {

// The protocols that this program speaks. A program speaks at least the newest protocol of the
// release before it, so that a cluster can be upgraded one node at a time.
inline constexpr uint64_t kProtocolMin = 3, kProtocolMax = 3;
// The level of a peer that states none: the last release without that field knows level 2.
inline constexpr uint64_t kUnstatedLevel = 2;

struct Versions {
    uint64_t protocol_min = kProtocolMin, protocol_max = kProtocolMax;
    uint64_t level = kUnstatedLevel;  // the newest level of formats that the node can read
};

struct Party {
    NodeId node;
    Versions versions;
};

// The newest protocol that both nodes speak. Errors: Conflict, if there is none, or if the peer
// cannot read the level that the cluster has released. The text names the node to upgrade.
Result<uint64_t> agree(const Party& self, const Party& peer, uint64_t released_level);

}  // namespace asterias::rpc
