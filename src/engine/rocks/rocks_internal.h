// engine/rocks/rocks_internal.h: what the files of this room and its tests share. Includes RocksDB;
// no other room includes it.
#pragma once

#include <algorithm>
#include <atomic>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include <rocksdb/cache.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/options.h>
#include <rocksdb/perf_context.h>
#include <rocksdb/version.h>
#if ROCKSDB_MAJOR >= 8
#include <rocksdb/advanced_cache.h>  // the class Cache
#endif

#include "base/time.h"
#include "engine/rocks/engine.h"

namespace asterias::engine {

// Injected by tests.
struct RocksInternal {
    rocksdb::Env* env = nullptr;        // null: the real one; outlives the engine
    Duration space_retry = seconds(1);  // how often a file that waits for space tries again
    Duration reclaim_pause = milliseconds(200);  // Reclaimer::Parts::pause
    // Called after anything in the background that may change what write() or durable() answer, and
    // after every flush that request_flush() started. From any thread, with locks held: must not
    // call the engine.
    std::function<void()> news;
    // Makes a hole in a file. If this is empty, the real file system is asked.
    std::function<bool(const std::string& path, uint64_t offset, uint64_t bytes)> punch{};
};

Result<std::unique_ptr<port::Engine>> open_rocks_with(const RocksOptions& options,
                                                      const RocksInternal& internal);

rocksdb::Options make_options(const RocksOptions& options, rocksdb::Env* env,
                              std::shared_ptr<rocksdb::Cache> cache);
std::shared_ptr<rocksdb::Cache> make_cache(uint64_t bytes);
// Requires: the database orders its keys by their bytes.
std::shared_ptr<rocksdb::MemTableRepFactory> make_memtable_factory();

inline rocksdb::Slice slice(std::string_view text) { return {text.data(), text.size()}; }
inline rocksdb::Slice slice(const Bytes& bytes) { return slice(bytes.view()); }
inline Bytes copy(const rocksdb::Slice& s) { return Bytes::copy({s.data(), s.size()}); }
inline Bytes head_of(const rocksdb::Slice& value, size_t bytes) {
    return Bytes::copy({value.data(), std::min(value.size(), bytes)});
}

// From table files, by this thread.
inline uint64_t blocks_read() { return rocksdb::get_perf_context()->block_read_count; }

bool is_no_space(const rocksdb::Status& status);  // also one that disk_internal.h has changed
Error to_error(const rocksdb::Status& status, std::string_view what);

// `flushed` rises with every flush. Both outlive it.
std::unique_ptr<port::EngineSnapshot> make_snapshot(
    rocksdb::DB& db, const std::atomic<rocksdb::SequenceNumber>& flushed);

class Workers;
// As Engine::begin_write(), with `write` as Engine::write().
using Write = std::function<Result<port::EngineSeq>(const port::EngineBatch&)>;
std::unique_ptr<port::PendingWrite> write_on(Workers& threads, port::EngineBatch batch,
                                             Write write);

// Is called with a range in which a scan gave up, because too many of its rows are deleted.
using Littered = std::function<void(std::string_view from, std::string_view to)>;
// As Engine::try_scan(), on a shard. All tables are open.
port::Engine::TryScan scan_memory(rocksdb::DB& db, std::string_view from, std::string_view to,
                                  const port::ScanLimit& limit, port::Direction direction,
                                  const Littered& littered);

inline constexpr std::string_view kInstallSuffix = ".install", kPackSuffix = ".pack";

// Leftovers of installs that a crash cut short.
void remove_install_files(rocksdb::Env& env, const std::string& directory);
// Deletes what a crash on a full disk has left and no manifest names: compactions and flushes that
// were not finished. For an engine that does not open for lack of space. `options`: without
// listeners, on an environment without a Disk.
void make_room_to_open(const rocksdb::Options& options, const std::string& directory);

// The content of one Staging, as table files that no database names yet; the rows of the next one
// are in memory. One thread at a time. `options` outlives this.
class StagedFiles {
public:
    struct Limits {
        uint64_t file_bytes;     // of rows, in memory and in a file, at most
        uint64_t reserve_bytes;  // that stay available on the disk
    };
    StagedFiles(const rocksdb::Options& options, std::string prefix, Limits limits,
                std::vector<port::Span> spans);

    // As Staging::add().
    Result<void> add(const std::vector<port::KeyValue>& content);
    uint64_t bytes() const { return bytes_; }
    // The files that are to be ingested together, of which no two overlap. Errors: NoSpace (ask
    // again), Io.
    Result<std::vector<std::string>> finish(const port::EngineBatch& meta);
    // From the disk.
    void remove();

private:
    Result<void> check_space(uint64_t bytes) const;
    Result<void> write_rows(bool all);
    // Of [from, to) only `rows` remain; an empty range: nothing is replaced.
    Result<void> write_file(const std::string& path, std::span<const port::KeyValue> rows,
                            std::string_view from, std::string_view to) const;
    void remove(const std::vector<std::string>& paths) const;
    std::string next_path();

    const rocksdb::Options& options_;
    const std::string prefix_;
    const Limits limits_;
    port::StagingRules rules_;
    std::vector<port::KeyValue> rows_;
    uint64_t rows_bytes_ = 0, bytes_ = 0, made_ = 0;
    size_t span_ = 0;   // that the next file begins in
    std::string from_;  // and where
    std::vector<std::string> files_, meta_files_;
};

}  // namespace asterias::engine
