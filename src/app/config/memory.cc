#include "app/config/memory.h"

#include <algorithm>
#include <charconv>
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
