#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <sys/mman.h>
#include <unistd.h>

#include <gtest/gtest.h>

#include "engine/rocks/rocks_test_bench.h"
#include "engine/rocks/table_files_internal.h"

namespace asterias::engine::table_files_test {
namespace {

struct Lines final : LogSink {
    void write(LogLevel, std::string_view, std::string text) override {
        lines.push_back(std::move(text));
    }
    bool enabled(LogLevel) const override { return true; }
    std::vector<std::string> lines;
};

class TableFiles : public InDirectory {
protected:
    // Of a file in it with this content.
    std::unique_ptr<rocksdb::FSRandomAccessFile> open(const std::string& content) {
        const std::string name = directory_ + "/1.sst";
        std::ofstream(name, std::ios::binary) << content;
        std::unique_ptr<rocksdb::FSRandomAccessFile> file;
        EXPECT_TRUE(env_->GetFileSystem()->NewRandomAccessFile(name, {}, &file, nullptr).ok());
        return file;
    }
    struct Answer {
        std::string text;
        bool ok, refused;
        bool operator==(const Answer&) const = default;
    };
    static Answer read_now(const rocksdb::FSRandomAccessFile& file, uint64_t offset, size_t count) {
        NoWait no_wait;
        std::string buffer(count, '?');
        rocksdb::Slice out;
        const auto status = file.Read(offset, count, {}, &out, buffer.data(), nullptr);
        return {status.ok() ? out.ToString() : "", status.ok(), no_wait.refused()};
    }
    const Answer refused_{"", false, true};
    // Whether this file system can say what is in memory; most can.
    static bool can_tell(const rocksdb::FSRandomAccessFile& file) {
        return read_now(file, 0, 1).ok;
    }

    Lines log_;
    std::unique_ptr<rocksdb::Env> env_ =
        make_table_env(rocksdb::Env::Default(), true, Log(log_, "engine"));
};

TEST_F(TableFiles, that_are_in_memory_are_read_without_waiting) {
    const auto file = open("0123456789");
    if (!can_tell(*file)) GTEST_SKIP() << "RWF_NOWAIT is not supported here";
    EXPECT_EQ(read_now(*file, 2, 3), (Answer{"234", true, false}));
}

TEST_F(TableFiles, on_tmpfs_are_read_without_waiting) {
    const int memory = ::memfd_create("table", MFD_CLOEXEC);  // such a file lies on tmpfs
    ASSERT_GE(memory, 0);
    std::filesystem::create_symlink("/proc/self/fd/" + std::to_string(memory),
                                    directory_ + "/1.sst");
    EXPECT_EQ(read_now(*open("0123456789"), 2, 3), (Answer{"234", true, false}));
    EXPECT_TRUE(log_.lines.empty());
    ::close(memory);
}

TEST_F(TableFiles, on_a_file_system_that_cannot_read_without_waiting_are_reported_once) {
    const std::string name = directory_ + "/1.sst";
    std::filesystem::create_symlink("/proc/self/status", name);  // procfs lacks RWF_NOWAIT
    for (int i = 0; i < 2; ++i) {
        std::unique_ptr<rocksdb::FSRandomAccessFile> file;
        ASSERT_TRUE(env_->GetFileSystem()->NewRandomAccessFile(name, {}, &file, nullptr).ok());
        if (can_tell(*file)) GTEST_SKIP() << "procfs supports RWF_NOWAIT here";
    }
    ASSERT_EQ(log_.lines.size(), 1u);
    EXPECT_TRUE(log_.lines[0].contains("RWF_NOWAIT")) << log_.lines[0];
}

TEST_F(TableFiles, that_are_cut_short_or_large_are_left_to_who_may_wait) {
    const auto file = open(std::string(1 << 20, 'v'));
    EXPECT_EQ(read_now(*file, (1 << 20) - 2, 3), refused_);
    EXPECT_EQ(read_now(*file, 0, 1 << 20), refused_);
    std::string buffer(1 << 20, '?');
    rocksdb::Slice out;
    ASSERT_TRUE(file->Read((1 << 20) - 2, 3, {}, &out, buffer.data(), nullptr).ok());
    EXPECT_EQ(out.ToString(), "vv") << "as RocksDB expects it, to find the damage";
    ASSERT_TRUE(file->Read(0, 1 << 20, {}, &out, buffer.data(), nullptr).ok());
    EXPECT_EQ(out.size(), 1 << 20);
}

TEST_F(TableFiles, are_not_opened_by_who_must_not_wait) {
    open("x");
    std::unique_ptr<rocksdb::FSRandomAccessFile> file;
    {
        NoWait no_wait;
        EXPECT_FALSE(env_->GetFileSystem()
                         ->NewRandomAccessFile(directory_ + "/1.sst", {}, &file, nullptr)
                         .ok());
        EXPECT_TRUE(no_wait.refused());
    }
    EXPECT_FALSE(file);
}

// The cache holds next to nothing of it, so each read goes to a file that was just written.
TEST_F(TableFiles, serve_a_shard_whose_data_is_larger_than_the_cache) {
    if (!can_tell(*open("x"))) GTEST_SKIP() << "RWF_NOWAIT is not supported here";
    std::filesystem::remove(directory_ + "/1.sst");
    constexpr int kKeys = 2000;
    const auto key = [](int i) { return "k" + std::to_string(i); };
    const auto value = [](int i) { return std::string(1000, static_cast<char>('a' + i % 26)); };
    const RocksOptions options{.directory = directory_ + "/engine", .block_cache_bytes = 100'000};
    {
        auto engine = opened(open_rocks(options));
        for (int i = 0; i < kKeys; ++i)
            ASSERT_TRUE(engine->write(put(key(i), value(i))));
    }
    auto engine = opened(open_rocks(options));
    // The tables are opened in the background. Machines with little memory may drop some pages.
    int blocked = kKeys;
    for (int round = 0; round < 1'000'000 && blocked > kKeys / 10; ++round) {
        blocked = 0;
        for (int i = 0; i < kKeys; ++i) {
            const auto found = engine->try_get(key(i));
            if (const auto* bytes = std::get_if<Bytes>(&found))
                ASSERT_EQ(bytes->view(), value(i));
            else
                ASSERT_TRUE(std::holds_alternative<port::WouldBlock>(found));
            blocked += std::holds_alternative<port::WouldBlock>(found);
        }
    }
    EXPECT_LE(blocked, kKeys / 10);
    const port::CacheUse use = engine->cache_use();
    EXPECT_GE(use.reads, kKeys * 9 / 10);
    EXPECT_GT(use.misses, use.reads / 10) << "the cache is small";
    EXPECT_LT(use.hit_rate, 1);
}

}  // namespace
}  // namespace asterias::engine::table_files_test
