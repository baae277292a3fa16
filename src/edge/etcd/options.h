// edge/etcd/options.h: the settings of an etcd door.
#pragma once

#include "edge/shared/door.h"

namespace asterias::edge_etcd {

struct Options : edge::DoorOptions {
    // Whether clients have to use TLS, for the URLs of members.
    std::function<bool()> needs_tls = [] { return false; };
};

}  // namespace asterias::edge_etcd
