// edge/dashboard/files.h: the files of page/, which the build embeds.
#pragma once

#include <string_view>
#include <vector>

#include "edge/http/door.h"

namespace asterias::dashboard {

struct File {
    std::string_view name, text;
};
std::vector<File> files();

// Serves index.html at / and the other files under /ui/.
void serve_files(edge_http::Door& door);

}  // namespace asterias::dashboard
