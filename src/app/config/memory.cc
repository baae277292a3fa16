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

constexpr const char* kRoot = "/sys/fs/cgroup";

// "max", and whatever else is no number, is no limit.
uint64_t limit_in(const std::optional<std::string>& text) {
    uint64_t limit = UINT64_MAX;
    if (text) std::from_chars(text->data(), text->data() + text->size(), limit);
    return limit > 0 ? limit : UINT64_MAX;
}

// Of the group at `path` under `root` and of those above it. A container may see only its own
// group, and that at the root.
uint64_t least_limit(const ReadFile& read, const std::string& root, std::string path,
                     const std::string& file) {
    uint64_t least = limit_in(read(root + "/" + file));
    while (path.size() > 1) {
        least = std::min(least, limit_in(read(root + path + "/" + file)));
        path.resize(path.rfind('/'));
    }
    return least;
}

}  // namespace

uint64_t memory_allowed(const ReadFile& read, uint64_t machine) {
    // Lines "number:controllers:path"; version 2 has number 0 and names no controllers.
    std::istringstream groups(read("/proc/self/cgroup").value_or(""));
    uint64_t least = machine;
    for (std::string line; std::getline(groups, line);) {
        const size_t controllers = line.find(':');
        const size_t path = line.find(":/", controllers + 1);
        if (controllers == std::string::npos || path == std::string::npos) continue;
        const std::string names = "," + line.substr(controllers + 1, path - controllers - 1) + ",";
        if (line.starts_with("0::"))
            least = std::min({least, least_limit(read, kRoot, line.substr(path + 1), "memory.max"),
                              least_limit(read, kRoot, line.substr(path + 1), "memory.high")});
        else if (names.find(",memory,") != std::string::npos)
            least = std::min(least, least_limit(read, kRoot + std::string("/memory"),
                                                line.substr(path + 1), "memory.limit_in_bytes"));
    }
    return least;
}

uint64_t memory_allowed() {
    const auto read = [](const std::string& path) -> std::optional<std::string> {
        std::ifstream in(path, std::ios::binary);
        if (!in) return std::nullopt;
        return std::string(std::istreambuf_iterator<char>(in), {});
    };
    return memory_allowed(read, static_cast<uint64_t>(::sysconf(_SC_PHYS_PAGES)) *
                                    static_cast<uint64_t>(::sysconf(_SC_PAGESIZE)));
}

uint64_t default_cache(uint64_t allowed, uint32_t nodes) {
    return std::max(config::kCacheBytesLeast, allowed / 4 / nodes);
}

}  // namespace asterias::app
