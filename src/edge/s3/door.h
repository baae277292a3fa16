// edge/s3/door.h: the door of the S3 port.
#pragma once

#include "edge/web/options.h"

namespace asterias::edge {
class Gateway;
}  // namespace asterias::edge

namespace asterias::edge_s3 {

// The gateway outlives the door.
std::unique_ptr<edge::Door> make_door(edge::Gateway& gateway, edge_web::Options options);

}  // namespace asterias::edge_s3
