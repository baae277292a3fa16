// app/server/machine.h: what a node derives from its machine: the shares of file descriptors, the
// sizes that follow from the disk, and the number of shards.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "app/config/memory.h"
#include "app/config/settings.h"
#include "service/node/shard/options.h"

namespace asterias::app {

// How the file descriptors of the process are divided.

// Connections that the process has descriptors for. Files come first: a journal that cannot open
// its next segment ends the node, so clients must never be able to take the last descriptor.
// Those that only wait for their last bytes are counted with the others.
struct ConnectionLimits {
    size_t all = 0;         // per shard
    size_t resp = 0;        // per shard
    size_t handshakes = 0;  // per shard, beside `resp`
    size_t http = 0;        // per shard
    size_t closing = 0;     // of HTTP, beside `http`
    size_t clients = 0;     // of the Redis port, for the node: maxclients, or `resp` of all shards
    size_t tables = 0;  // that the main engine keeps open; the bulk engine has 5/8 as many files
};

// The limit to which the process may raise its descriptors.
uint64_t descriptors_allowed();
// Raises the limit of the process as far as it can.
ConnectionLimits connection_limits(const config::Settings& settings);
void tell_fewer_clients(const config::Settings& settings, const ConnectionLimits& limits, Log log);

// What follows from the size of the file system that a data directory lies on.

// Of the file system that holds `directory`, or would if it were made; nothing: unknown.
std::optional<uint64_t> disk_capacity(const std::string& directory);

// Why no node can be founded on so small a disk, and the way out; empty: one can.
std::string disk_too_small(const std::string& directory, std::optional<uint64_t> capacity);

// On a small disk a node has smaller journal segments, and keeps less of its log.
void fit_to_disk(node::Options& options, uint64_t capacity, size_t shards);

// How many shards a node has if its operator does not say.

// Returns `cores`, or fewer if the processor quota of the control groups is lower.
uint64_t cores_allowed(const ReadFile& read, uint64_t cores);

// What the process may use.
struct Machine {
    uint64_t cores = 1, memory_bytes = 0, disk_bytes = 0, descriptors = 0;
};
// One for each core, as far as the rest suffices for the budgets, journals and connections.
uint32_t shards_for(const Machine& machine);

// A directory keeps its number, and a new one gets that of this machine.
uint32_t default_shards(const std::string& directory, uint64_t memory);

}  // namespace asterias::app
