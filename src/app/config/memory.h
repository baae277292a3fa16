// app/config/memory.h: how much memory this process may use, and what of it the engine's cache
// gets.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace asterias::app {

// The control groups that limit this process.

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

// The least limit of the control groups that the process is in (version 2 or 1) and of those above
// them, or `machine` bytes if there is none below that.
uint64_t memory_allowed(const ReadFile& read, uint64_t machine);
uint64_t memory_allowed();

// A quarter of that for all `nodes` on this machine together, and never less than the engine needs.
uint64_t default_cache(uint64_t allowed, uint32_t nodes = 1);

}  // namespace asterias::app
