// engine/rocks/backlog_internal.h: how near RocksDB is to a stall, for port::Engine::is_behind().
// It stalls when its memtables, its tables of level 0 or the bytes that wait for a compaction
// reach a limit. The backlog is long from about half of one of these on.
// Threading: any thread. Only is_long() takes no lock.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <mutex>
#include <string>

#include <rocksdb/db.h>

namespace asterias::engine {

class Backlog {
public:
    void set_limits(const rocksdb::Options& options) {
        const std::lock_guard lock(mutex_);
        memory_bytes_max_ = options.write_buffer_size *
                            static_cast<uint64_t>(options.max_write_buffer_number) * 5 / 8;
        if (options.disable_auto_compactions) return;
        young_tables_max_ = std::max(options.level0_slowdown_writes_trigger / 2,
                                     options.level0_file_num_compaction_trigger);
        pending_bytes_max_ = options.soft_pending_compaction_bytes_limit / 2;
    }
    bool is_long() const { return is_long_.load(std::memory_order_relaxed); }

    void note_written(rocksdb::DB& db, size_t bytes) {
        if (unseen_bytes_.fetch_add(bytes, std::memory_order_relaxed) + bytes >= kLookBytes)
            look(db);
    }
    void look(rocksdb::DB& db) {
        using Names = rocksdb::DB::Properties;
        const std::lock_guard lock(mutex_);
        unseen_bytes_ = 0;
        uint64_t memory_bytes = 0, pending_bytes = 0;
        std::string young_tables = "0";
        db.GetIntProperty(Names::kCurSizeAllMemTables, &memory_bytes);
        db.GetIntProperty(Names::kEstimatePendingCompactionBytes, &pending_bytes);
        db.GetProperty(Names::kNumFilesAtLevelPrefix + "0", &young_tables);
        is_long_ = memory_bytes > memory_bytes_max_ || pending_bytes > pending_bytes_max_ ||
                   std::stoi(young_tables) > young_tables_max_;
    }

private:
    static constexpr size_t kLookBytes = 256 * 1024;

    std::mutex mutex_;
    uint64_t memory_bytes_max_ = UINT64_MAX, pending_bytes_max_ = UINT64_MAX;
    int young_tables_max_ = INT32_MAX;
    std::atomic<size_t> unseen_bytes_{0};
    std::atomic<bool> is_long_{false};
};

}  // namespace asterias::engine
