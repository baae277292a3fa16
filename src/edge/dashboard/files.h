// edge/dashboard/files.h: the files of page/, which the build embeds.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "edge/http/door.h"

namespace asterias::dashboard {

struct File {
    std::string_view name, text;
};
std::vector<File> files();

// Serves index.html at / and the other files under /ui/. If `manual` names the directory of the
// installed manual, its files are served under /manual/, and the dashboard links to them.
void serve_files(edge_http::Door& door, const std::optional<std::string>& manual);

}  // namespace asterias::dashboard
