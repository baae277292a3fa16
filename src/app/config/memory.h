// app/config/memory.h: how much memory this process may use, and what of it the engine's cache
// gets.
#pragma once

#include <cstdint>

#include "app/config/cgroups.h"

namespace asterias::app {

// The least limit of the control groups that the process is in (version 2 or 1) and of those above
// them, or `machine` bytes if there is none below that.
uint64_t memory_allowed(const ReadFile& read, uint64_t machine);
uint64_t memory_allowed();

// A quarter of that for all `nodes` on this machine together, and never less than the engine needs.
uint64_t default_cache(uint64_t allowed, uint32_t nodes = 1);

}  // namespace asterias::app
