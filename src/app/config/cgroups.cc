#include "app/config/cgroups.h"

#include <fstream>
#include <iterator>
#include <sstream>

namespace asterias::app {

std::optional<std::string> read_system_file(const std::string& path) {
    std::ifstream in(path, std::ios::binary);
    if (!in) return std::nullopt;
    return std::string(std::istreambuf_iterator<char>(in), {});
}

std::vector<ControlGroup> control_groups(const ReadFile& read, std::string_view controller) {
    std::vector<ControlGroup> found;
    // Lines "number:controllers:path"; version 2 has number 0 and names no controllers.
    std::istringstream groups(read("/proc/self/cgroup").value_or(""));
    for (std::string line; std::getline(groups, line);) {
        const size_t controllers = line.find(':');
        const size_t slash = line.find(":/", controllers + 1);
        if (controllers == std::string::npos || slash == std::string::npos) continue;
        const std::string names = "," + line.substr(controllers + 1, slash - controllers - 1) + ",";
        const bool is_version_2 = line.starts_with("0::");
        if (!is_version_2 && !names.contains("," + std::string(controller) + ",")) continue;
        const std::string root =
            "/sys/fs/cgroup" + (is_version_2 ? "" : "/" + std::string(controller));
        found.push_back({root, is_version_2});
        for (std::string path = line.substr(slash + 1); path.size() > 1;
             path.resize(path.rfind('/')))
            found.push_back({root + path, is_version_2});
    }
    return found;
}

}  // namespace asterias::app
