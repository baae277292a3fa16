// edge/all/settings.h: the settings that belong to single doors.
#pragma once

#include "edge/etcd/options.h"
#include "edge/http/options.h"

namespace asterias::edge {

struct DoorSettings {
    edge_http::Options http;
    edge_etcd::Options etcd;
};

}  // namespace asterias::edge
