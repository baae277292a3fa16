// app/server/machine/disk_size.h: what follows from the size of the file system that a data
// directory lies on.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "service/node/shard/options.h"

namespace asterias::app {

// Of the file system that holds `directory`, or would if it were made; nothing: unknown.
std::optional<uint64_t> disk_capacity(const std::string& directory);

// Why no node can be founded on so small a disk, and the way out; empty: one can.
std::string disk_too_small(const std::string& directory, std::optional<uint64_t> capacity);

// On a small disk a node has smaller journal segments, and keeps less of its log.
void fit_to_disk(node::Options& options, uint64_t capacity, size_t shards);

}  // namespace asterias::app
