#include "app/config/memory.h"

#include <algorithm>
#include <charconv>
#include <fstream>
#include <iterator>
#include <sstream>
#include <unistd.h>

#include "app/config/settings.h"

namespace asterias::app {
namespace {

// "max", and whatever else is no number, is no limit.
uint64_t limit_in(const std::optional<std::string>& text) {
    uint64_t limit = UINT64_MAX;
    if (text) std::from_chars(text->data(), text->data() + text->size(), limit);
    return limit > 0 ? limit : UINT64_MAX;
}

}  // namespace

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

uint64_t memory_allowed(const ReadFile& read, uint64_t machine) {
    uint64_t least = machine;
    for (const auto& [directory, is_version_2] : control_groups(read, "memory"))
        least = is_version_2
                    ? std::min({least, limit_in(read(directory + "/memory.max")),
                                limit_in(read(directory + "/memory.high"))})
                    : std::min(least, limit_in(read(directory + "/memory.limit_in_bytes")));
    return least;
}

uint64_t memory_allowed() {
    return memory_allowed(read_system_file, static_cast<uint64_t>(::sysconf(_SC_PHYS_PAGES)) *
                                                static_cast<uint64_t>(::sysconf(_SC_PAGESIZE)));
}

uint64_t default_cache(uint64_t allowed, uint32_t nodes) {
    return std::max(config::kCacheBytesLeast, allowed / 4 / nodes);
}

}  // namespace asterias::app
