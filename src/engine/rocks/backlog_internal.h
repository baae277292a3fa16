// engine/rocks/backlog_internal.h: how near RocksDB is to a stall, for port::Engine::is_behind().
// It stalls when its memtables, its tables of level 0 or the bytes that wait for a compaction
// reach a limit. The backlog is long from about half of one of these on.
//
// An install may put any number of tables into level 0 at once. Slowing down the writers would not
// make these go sooner, so the limits of level 0 are raised by an *allowance* until they are gone.
// Threading: any thread. is_long() takes no lock.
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
        slowdown_tables_ = options.level0_slowdown_writes_trigger;
        stop_tables_ = options.level0_stop_writes_trigger;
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
                   std::stoi(young_tables) - allowance_ > young_tables_max_;
    }

    int allowance() const { return allowance_; }
    // Returns the allowance for the installed tables in level 0 and for `incoming` further ones. It
    // moves in steps, because each change writes files.
    int needed_allowance(rocksdb::DB& db, size_t incoming = 0) const {
        if (stop_tables_ == 0) return 0;
        rocksdb::ColumnFamilyMetaData all;
        db.GetColumnFamilyMetaData(&all);
        // All rows of an installed table have the same sequence number.
        const auto installed = std::ranges::count_if(all.levels.front().files, [](const auto& t) {
            return t.smallest_seqno == t.largest_seqno;
        });
        const int tables = static_cast<int>(installed) + static_cast<int>(incoming);
        return tables < kAllowanceStep ? 0 : (tables / kAllowanceStep + 1) * kAllowanceStep;
    }
    // Requires: writers are held off, since RocksDB would make them wait for its file of options.
    rocksdb::Status set_allowance(rocksdb::DB& db, int tables) {
        if (allowance_.exchange(tables) == tables) return rocksdb::Status::OK();
        rocksdb::Status status = db.SetOptions(
            {{"level0_slowdown_writes_trigger", std::to_string(slowdown_tables_ + tables)},
             {"level0_stop_writes_trigger", std::to_string(stop_tables_ + tables)}});
        look(db);
        return status;
    }

private:
    static constexpr size_t kLookBytes = 256 * 1024;
    static constexpr int kAllowanceStep = 16;

    std::mutex mutex_;
    uint64_t memory_bytes_max_ = UINT64_MAX, pending_bytes_max_ = UINT64_MAX;
    int young_tables_max_ = INT32_MAX;
    int slowdown_tables_ = 0, stop_tables_ = 0;  // without an allowance, or 0 without compactions
    std::atomic<int> allowance_{0};
    std::atomic<size_t> unseen_bytes_{0};
    std::atomic<bool> is_long_{false};
};

}  // namespace asterias::engine
