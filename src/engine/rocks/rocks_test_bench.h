// engine/rocks/rocks_test_bench.h: what the tests of this module share.
#pragma once

#include <condition_variable>
#include <cstdlib>
#include <filesystem>
#include <mutex>
#include <stdexcept>

#include <gtest/gtest.h>

#include "base/check.h"
#include "engine/conformance/batches.h"
#include "engine/rocks/rocks_fault_fs_internal.h"
#include "engine/rocks/rocks_internal.h"

namespace asterias::engine {

// Counts events in other threads: the engine's notifications and the calls to its disk.
class News {
public:
    void tell() {
        {
            std::lock_guard lock(mutex_);
            ++count_;
        }
        changed_.notify_all();
    }
    uint64_t count() {
        std::lock_guard lock(mutex_);
        return count_;
    }
    // Waits until the count exceeds `seen`, and returns it. A long silence ends the process.
    uint64_t past(uint64_t seen) {
        std::unique_lock lock(mutex_);
        CHECK(changed_.wait_for(lock, std::chrono::minutes(2), [&] { return count_ > seen; }),
              "an engine with work to do comes to an end of it");
        return count_;
    }
    // Looks at `condition` now and whenever there is news, until it holds.
    template <typename Condition>
    void until(Condition condition) {
        for (uint64_t seen = count(); !condition(); seen = past(seen)) {
        }
    }

private:
    std::mutex mutex_;
    std::condition_variable changed_;
    uint64_t count_ = 0;
};

// A test with a new directory on the real disk.
class InDirectory : public ::testing::Test {
protected:
    InDirectory() { CHECK(mkdtemp(directory_.data()) != nullptr, "a test gets a directory"); }
    void TearDown() override { std::filesystem::remove_all(directory_); }

    std::string directory_ = ::testing::TempDir() + "engine_rocks_XXXXXX";
};

// Fails and ends the test if the engine did not open.
inline std::unique_ptr<port::Engine> opened(Result<std::unique_ptr<port::Engine>> engine) {
    if (!engine) throw std::runtime_error(engine.error().describe());
    return std::move(*engine);
}

inline std::unique_ptr<rocksdb::DB> open_plain(const rocksdb::Options& options) {
    rocksdb::DB* db = nullptr;
    CHECK(rocksdb::DB::Open(options, "/db", &db).ok(), "the database opens");
    return std::unique_ptr<rocksdb::DB>(db);
}

// RocksDB itself, which compacts only when it is told to.
inline std::unique_ptr<rocksdb::DB> open_plain(rocksdb::Env& env) {
    return open_plain(
        make_options({.directory = "/db", .compacts = false}, &env, make_cache(1 << 20)));
}

inline void compact_level_zero(rocksdb::DB& db, int into) {
    rocksdb::ColumnFamilyMetaData tables;
    db.GetColumnFamilyMetaData(&tables);
    std::vector<std::string> names;
    for (const auto& table : tables.levels.front().files)
        names.push_back(table.name);
    rocksdb::CompactionOptions plain;
    plain.compression = rocksdb::kNoCompression;  // an unused level has no setting of its own
    ASSERT_TRUE(db.CompactFiles(plain, names, into).ok());
}

}  // namespace asterias::engine
