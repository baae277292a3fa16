// edge/all/settings.h: the settings that belong to single doors.
#pragma once

#include "edge/http/options.h"

namespace asterias::edge {

struct DoorSettings {
    edge_http::Options http;
};

}  // namespace asterias::edge
