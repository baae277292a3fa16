#include <bit>
#include <cstdarg>
#include <cstdio>
#include <cstring>

#include <rocksdb/filter_policy.h>
#include <rocksdb/flush_block_policy.h>
#include <rocksdb/table.h>

#include "engine/rocks/rocks_internal.h"

namespace asterias::engine {
namespace {

// RocksDB's own log file would grow beside the data; its warnings go to the operator instead.
class LogBridge final : public rocksdb::Logger {
public:
    explicit LogBridge(std::optional<Log> log)
        : rocksdb::Logger(rocksdb::InfoLogLevel::WARN_LEVEL), log_(log) {}
    using rocksdb::Logger::Logv;
    void Logv(const char* format, va_list arguments) override {
        Logv(rocksdb::InfoLogLevel::WARN_LEVEL, format, arguments);
    }
    void Logv(const rocksdb::InfoLogLevel level, const char* format, va_list arguments) override {
        if (!log_ || level < GetInfoLogLevel()) return;
        char text[512];
        std::vsnprintf(text, sizeof text, format, arguments);
        // One that was given up for lack of space; the engine says itself that space is short.
        if (std::strstr(text, "Compaction too large")) return;
        // RocksDB 8 and 9 warn of this for each table of an install, though nothing is wrong.
        if (std::strstr(text, "Tail prefetch size")) return;
        if (level >= rocksdb::InfoLogLevel::ERROR_LEVEL)
            log_->error(text);
        else
            log_->warn(text);
    }

private:
    std::optional<Log> log_;
};

// Cuts blocks as RocksDB does, and gives each large value one of its own: else whoever reads the
// key beside it reads all of it.
class LargeValuesApart final : public rocksdb::FlushBlockPolicy {
public:
    explicit LargeValuesApart(std::unique_ptr<rocksdb::FlushBlockPolicy> by_size)
        : by_size_(std::move(by_size)) {}
    // Whether a new block begins with this row.
    bool Update(const rocksdb::Slice& key, const rocksdb::Slice& value) override {
        constexpr size_t kLarge = 4 * 1024;
        const bool large = value.size() > kLarge;
        const bool apart = (large || behind_large_) && !first_;
        behind_large_ = large;
        first_ = false;
        return apart || by_size_->Update(key, value);
    }

private:
    const std::unique_ptr<rocksdb::FlushBlockPolicy> by_size_;
    bool first_ = true, behind_large_ = false;
};

// It keeps the name of its base: RocksDB writes the name into its file of options, and wants to
// know it when it checks that file.
class LargeValuesApartFactory final : public rocksdb::FlushBlockBySizePolicyFactory {
public:
    rocksdb::FlushBlockPolicy* NewFlushBlockPolicy(
        const rocksdb::BlockBasedTableOptions& options,
        const rocksdb::BlockBuilder& block) const override {
        return new LargeValuesApart(std::unique_ptr<rocksdb::FlushBlockPolicy>(
            FlushBlockBySizePolicyFactory::NewFlushBlockPolicy(options, block)));
    }
};

rocksdb::BlockBasedTableOptions table_options(std::shared_ptr<rocksdb::Cache> cache) {
    rocksdb::BlockBasedTableOptions table;
    table.block_cache = std::move(cache);
    // Index and filters inside the cache: otherwise memory grows with the data.
    table.cache_index_and_filter_blocks = true;
    table.cache_index_and_filter_blocks_with_high_priority = true;
    table.pin_l0_filter_and_index_blocks_in_cache = true;
    table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
    table.block_size = 4 * 1024;
    table.flush_block_policy_factory = std::make_shared<LargeValuesApartFactory>();
    // A shortened key of the index lies behind the block's last row, so a search for the next row
    // would begin in the block before it.
    table.index_shortening = rocksdb::BlockBasedTableOptions::IndexShorteningMode::kNoShortening;
    table.format_version = 5;
    table.checksum = rocksdb::kXXH3;
    return table;
}

}  // namespace

// Each part of the cache evicts by itself, so one has to be large beside the index and the filter
// of a table (some 100 KiB each). RocksDB alone would make parts of 512 KiB.
std::shared_ptr<rocksdb::Cache> make_cache(uint64_t bytes) {
    constexpr uint64_t kPartBytesLeast = 8 * 1024 * 1024;
    constexpr int kPartsMostLog2 = 6;
    const int parts_log2 = static_cast<int>(std::bit_width(bytes / kPartBytesLeast)) - 1;
    return rocksdb::NewLRUCache(bytes, std::clamp(parts_log2, 0, kPartsMostLog2));
}

void fit_threads(RocksOptions& options, uint32_t shards) {
    // RocksDB's writers share one memtable, and its compactions share one disk.
    constexpr uint32_t kThreadsMax = 16;
    options.write_threads = std::clamp(shards / 2, 1U, kThreadsMax);
    options.background_jobs = std::clamp(shards / 2, 2U, kThreadsMax);
    options.read_threads = std::max(options.read_threads, 2 * shards);
}

RocksOptions for_bulk(RocksOptions options) {
    constexpr uint64_t kCacheBytesMax = uint64_t{64} * 1024 * 1024;
    options.is_bulk = true;
    // The process keeps twice open_files_max descriptors for files, and its journals need some.
    options.open_files_max /= 2;
    options.block_cache_bytes = std::min(options.block_cache_bytes, kCacheBytesMax);
    return options;
}

rocksdb::Options make_options(const RocksOptions& options, rocksdb::Env* env,
                              std::shared_ptr<rocksdb::Cache> cache) {
    rocksdb::Options o;
    o.create_if_missing = true;
    o.env = env;
    o.info_log = std::make_shared<LogBridge>(options.log);
    o.paranoid_checks = true;
    // The engine never reads that file, and must open on a full disk. The default changed in 8.8.
    o.fail_if_options_file_error = false;
    o.max_background_jobs = static_cast<int>(options.background_jobs);
    o.max_open_files = static_cast<int>(options.open_files_max);
    // Each part of the table cache closes tables by itself: few parts, so that none is full early.
    o.table_cache_numshardbits = 2;
    // A node at rest wakes nobody.
    o.stats_dump_period_sec = 0;
    o.stats_persist_period_sec = 0;
    o.avoid_unnecessary_blocking_io = true;
    // Tables are written a piece at a time: the journal, whose syncs clients wait for, has the disk
    // in between.
    o.bytes_per_sync = 1024 * 1024;
    o.strict_bytes_per_sync = true;
    // Any failure ends the node; a full disk is none (disk_internal.h).
    o.max_bgerror_resume_count = 0;

    o.disable_auto_compactions = !options.compacts;
    o.write_buffer_size = options.write_buffer_bytes;
    o.memtable_factory = make_memtable_factory();
    // Most reads are of keys that are not in a memtable, and cost less so.
    o.memtable_whole_key_filtering = true;
    o.memtable_prefix_bloom_size_ratio = 0.02;
    o.max_write_buffer_number = static_cast<int>(options.write_buffers_max);
    o.level_compaction_dynamic_level_bytes = true;
    // These are above RocksDB's 20 and 36, because flushed tables gather while a large install is
    // compacted. The tables of the install itself do not count (backlog_internal.h).
    o.level0_slowdown_writes_trigger = 48;
    o.level0_stop_writes_trigger = 96;
    o.target_file_size_base = options.write_buffer_bytes * 2;
    o.max_bytes_for_level_base = options.write_buffer_bytes * 8;
    o.compression = rocksdb::kLZ4Compression;
    // What is young is rewritten soon: compressing it would be done twice.
    o.compression_per_level = {rocksdb::kNoCompression,  rocksdb::kNoCompression,
                               rocksdb::kLZ4Compression, rocksdb::kLZ4Compression,
                               rocksdb::kLZ4Compression, rocksdb::kLZ4Compression,
                               rocksdb::kLZ4Compression};
    if (options.is_bulk) {
        o.compression = rocksdb::kNoCompression;
        o.compression_per_level.clear();
        // The threads of an Env serve all databases of the process.
        env->IncBackgroundThreadsIfNeeded(o.max_background_jobs, rocksdb::Env::LOW);
        env->IncBackgroundThreadsIfNeeded(o.max_background_jobs, rocksdb::Env::HIGH);
    }
    o.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table_options(std::move(cache))));
    return o;
}

Error to_error(const rocksdb::Status& status, std::string_view what) {
    Errc code = Errc::Io;
    if (is_no_space(status))
        code = Errc::NoSpace;
    else if (status.IsCorruption())
        code = Errc::Corrupt;
    else if (status.IsNotSupported())
        code = Errc::Unsupported;
    return {code, "engine " + std::string(what) + ": " + status.ToString()};
}

}  // namespace asterias::engine
