// edge/capture/door.h: the door that appends the changes of keyspaces to their topics. It has no
// port, and works only on the first shard. Threading: one shard.
#pragma once

#include <vector>

#include "edge/shared/door.h"
#include "wire/admin/findings.h"

namespace asterias::edge {
class Gateway;
}  // namespace asterias::edge

namespace asterias::edge_capture {

class Door : public edge::Door {
public:
    // For `asterias why`.
    virtual std::vector<admin::Finding> findings() const = 0;
};

// The gateway outlives the door.
std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, edge::DoorOptions options);

}  // namespace asterias::edge_capture
