// app/config/cgroups.h: the control groups that limit this process.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace asterias::app {

// The content of a file; nothing if it cannot be read.
using ReadFile = std::function<std::optional<std::string>(const std::string& path)>;
std::optional<std::string> read_system_file(const std::string& path);

struct ControlGroup {
    std::string directory;
    bool is_version_2 = false;
};

// The groups that the process is in and those above them, of version 2 and of this controller of
// version 1. A container may see only its own group, and that at the root.
std::vector<ControlGroup> control_groups(const ReadFile& read, std::string_view controller);

}  // namespace asterias::app
