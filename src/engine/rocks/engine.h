// engine/rocks/engine.h: the engine of a real node: RocksDB with its write-ahead log off and one
// column family. Contract: port/engine.h; how each clause is kept: README.md of this room.
// Threading: as the contract says; a snapshot's scan blocks. get() reads on a pool of threads, a
// Staging writes on a thread of its own; both resume through shard.submit(shard.id(), …), which
// must be callable from any thread. Lifetime: snapshots and reads in flight end before the engine,
// the engine before its shards. Closing (destroying) flushes everything, unless the disk has
// failed.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/log.h"
#include "base/result.h"
#include "port/disk_gate.h"
#include "port/engine.h"

namespace asterias::engine {

// Says which values lie in packs, which are append-only files beside the tables (packs/README.md).
struct PackRule {
    // Returns a name for the key, or nothing if its value stays in the tables. Values with the same
    // name share packs. A caller should delete such a key before it writes the key again, or else
    // the old value keeps its space for up to a day.
    std::function<std::string_view(std::string_view key)> stream_of{};
    size_t value_bytes_min = 1024;
    uint32_t writers = 1;  // threads
    // Returns true for a small value that may replace a packed one, whose space is then freed soon.
    bool (*may_replace)(std::string_view key, const Bytes& value) = nullptr;
    // If this is set, a further disk takes packs only while it has a file with this relative path.
    std::string disk_mark{};
};

// Memory: at most write_buffer_bytes * write_buffers_max + block_cache_bytes, and about 20 KiB per
// open file. All of it is taken when it is first used, so that an empty node stays small.
struct RocksOptions {
    std::string directory;  // created if missing; its parent exists
    uint64_t write_buffer_bytes = 16 * 1024 * 1024;
    uint32_t write_buffers_max = 3;  // full ones wait for their flush; beyond it writes stall
    uint64_t block_cache_bytes = 32 * 1024 * 1024;  // data, index and filter blocks
    uint32_t open_files_max = 1024;
    uint32_t read_threads = 32;  // of get() and its like, at most; started when they are needed
    // Of the file system, that staging leaves available; nothing: port::default_reserve().
    std::optional<uint64_t> reserve_bytes{};
    uint64_t staged_file_bytes = 64 * 1024 * 1024;  // in memory, for each Staging
    uint32_t background_jobs = 2;                   // flushes and compactions at a time
    uint32_t write_threads = 1;                     // of begin_write(), at most
    // Without compactions a damaged table hurts nobody but who reads it; but tables become more and
    // more, and reads slower.
    bool compacts = true;
    bool is_bulk = false;            // see for_bulk()
    PackRule packs{};                // an engine that has ever had a rule needs one at each start
    port::DiskGate* gate = nullptr;  // outlives the engine
    std::optional<Log> log;          // warnings and errors of RocksDB; its sink is thread-safe
    // A compaction read a damaged table (Corrupt, naming the file): writes fail from now on, and
    // would again after a restart. Called from a thread of the engine, which waits for it; it ends
    // the process, or must not call the engine.
    std::function<void(const Error&)> on_damage{};
};

// Sets the numbers of threads for a node with so many shards.
void fit_threads(RocksOptions& options, uint32_t shards);

// The options of a second engine beside one with `options`. It is for large values whose keys
// ascend in a few places, and that are read about once.
RocksOptions for_bulk(RocksOptions options);

// Errors: Conflict (another process or engine has the directory), Corrupt, NoSpace, Io.
Result<std::unique_ptr<port::Engine>> open_rocks(const RocksOptions& options);

}  // namespace asterias::engine
