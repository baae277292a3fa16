// engine/rocks/rocks_test_subject.h: the engine on a disk that fails, for tests.
#pragma once

#include "engine/conformance/conformance.h"
#include "engine/rocks/rocks_test_bench.h"

namespace asterias::engine {

inline constexpr uint64_t kReserve = 1024 * 1024;

// A database on a FaultFs, with small buffers so that little data makes much happen.
struct FaultyDisk {
    explicit FaultyDisk(Prng prng) : fs(std::make_shared<FaultFs>(prng)), env(make_fault_env(fs)) {}

    Result<std::unique_ptr<port::Engine>> open() {
        RocksOptions options{.directory = "/db",
                             .write_buffer_bytes = 64 * 1024,
                             .write_buffers_max = 2,
                             .block_cache_bytes = 256 * 1024,
                             .open_files_max = 20,  // so that tables are not open, too
                             .read_threads = 1,
                             .reserve_bytes = kReserve,
                             .staged_file_bytes = 2048,
                             .packs = packs};
        options.compacts = compacts;
        return open_rocks_with(options, {.env = env.get(),
                                         .space_retry = microseconds(200),
                                         .reclaim_pause = reclaim_pause,
                                         .news = [this] { news.tell(); },
                                         .punch = std::bind_front(&FaultFs::punch, fs)});
    }
    void crash(std::unique_ptr<port::Engine> engine,
               std::unique_ptr<port::Staging> staging = nullptr) {
        fs->set_mode(FaultFs::Mode::Dead);
        staging.reset();
        engine.reset();
        fs->crash();
    }

    PackRule packs;
    bool compacts = true;
    Duration reclaim_pause = microseconds(300);
    News news;
    std::shared_ptr<FaultFs> fs;
    std::unique_ptr<rocksdb::Env> env;
};

class RocksSubject final : public Subject {
public:
    explicit RocksSubject(uint64_t free_least = 0, PackRule packs = {})
        : free_least_(free_least), packs_(std::move(packs)) {}
    void fresh(Prng prng) override {
        prng_ = prng;
        disk_ = std::make_unique<FaultyDisk>(prng_.split());
        disk_->packs = packs_;
        // The collector then has rounds between the steps of a short sequence.
        if (packs_.stream_of) disk_->reclaim_pause = microseconds(20);
        // On some disks space is short at times: the engine reclaims what was deleted, and
        // compactions give up.
        if (prng_.chance(0.5)) disk_->fs->set_free(prng_.between(free_least_, kReserve - 1), 0.5);
        seen_ = 0;
    }
    Result<std::unique_ptr<port::Engine>> open() override {
        auto engine = disk_->open();
        if (engine && packs_.stream_of && prng_.chance(0.8)) (*engine)->release_formats();
        return engine;
    }
    void crash(std::unique_ptr<port::Engine> engine,
               std::unique_ptr<port::Staging> staging) override {
        disk_->crash(std::move(engine), std::move(staging));
    }
    bool start(Trouble trouble) override {
        switch (trouble) {
            case Trouble::Stall:
                disk_->fs->hold_tables(true);
                return true;
            case Trouble::DiskFull:
                disk_->fs->turn(FaultFs::Mode::Full, prng_.between(1, 3));
                return true;
            case Trouble::Broken:
                disk_->fs->set_mode(FaultFs::Mode::Broken);
                return true;
            case Trouble::CutInstall:
                if (prng_.chance(0.5))
                    disk_->fs->turn(FaultFs::Mode::Dead, prng_.between(3, 60));
                else
                    disk_->fs->break_manifest_syncs(prng_.below(3));
                return true;
            case Trouble::SlowReads:
                return false;  // a cold cache after each opening does it
        }
        return false;
    }
    void clear() override {
        disk_->fs->hold_tables(false);
        disk_->fs->set_mode(FaultFs::Mode::Healthy);
    }
    bool damage() override {
        return disk_->fs->flip_byte(packs_.stream_of && prng_.chance(0.5) ? ".pack" : ".sst");
    }
    void pause() override { seen_ = disk_->news.past(seen_); }

private:
    const uint64_t free_least_;
    const PackRule packs_;
    Prng prng_{0};
    std::unique_ptr<FaultyDisk> disk_;
    uint64_t seen_ = 0;  // news at the end of the last pause
};

}  // namespace asterias::engine
