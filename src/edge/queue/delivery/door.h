// edge/delivery/door.h: the door that runs the deliveries. It has no port, and works only on the
// first shard. Threading: one shard.
#pragma once

#include <vector>

#include "edge/shared/door.h"
#include "wire/admin/findings.h"

namespace asterias::edge {
class Gateway;
}  // namespace asterias::edge

namespace asterias::edge_delivery {

class Door : public edge::Door {
public:
    // For `asterias why`.
    virtual std::vector<admin::Finding> findings() const = 0;
};

// The gateway outlives the door.
std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, edge::DoorOptions options);

}  // namespace asterias::edge_delivery
