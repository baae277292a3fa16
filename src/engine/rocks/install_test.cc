// Installs among many spans and levels. The conformance sequences are too short to reach these.
#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "engine/conformance/conformance.h"
#include "engine/conformance/test_shard.h"
#include "engine/rocks/disk_internal.h"
#include "engine/rocks/rocks_test_bench.h"

namespace asterias::engine::install_test {
namespace {

using Rows = std::vector<port::KeyValue>;

TEST(RocksInstall, a_table_that_overlaps_nothing_gets_a_sequence_number) {
    const auto env = make_fault_env(std::make_shared<FaultFs>(Prng(1)));
    TestShard shard;
    const auto engine = open_rocks_with({.directory = "/db"}, {.env = env.get()}).value();
    ASSERT_TRUE(shard.install(*engine, {{b("x/"), b("x0")}}, {}));
    EXPECT_EQ(engine->durable(), port::EngineSeq(1));
}

// Earlier releases ingested without a snapshot.
TEST(RocksInstall, a_compaction_above_the_last_level_takes_a_range_tombstone_of_number_zero) {
    for (const bool is_alone : {true, false}) {
        const auto env = make_fault_env(std::make_shared<FaultFs>(Prng(1)));
        const auto db = open_plain(*env);
        for (const char* key : {"a", "y", "z"})
            ASSERT_TRUE(db->Put({}, key, "0").ok());
        ASSERT_TRUE(db->Flush({}).ok());
        compact_level_zero(*db, 6);
        const auto options = db->GetOptions();
        StagedFiles files(options, "/db/1", {1024, 0}, {{b("x/"), b("x0")}});
        ASSERT_TRUE(db->IngestExternalFile(files.finish({}).value(), {}).ok());
        if (!is_alone) {
            ASSERT_TRUE(db->Put({}, "x/a", "1").ok());
            ASSERT_TRUE(db->DeleteRange({}, db->DefaultColumnFamily(), "x/b", "z").ok());
        }
        ASSERT_TRUE(db->Flush({}).ok());
        compact_level_zero(*db, 5);
        std::string value;
        EXPECT_EQ(db->Get({}, "x/a", &value).ok(), !is_alone);
        EXPECT_EQ(db->Get({}, "y", &value).ok(), is_alone);
    }
}

// A database whose last level reaches across the span x/, so that an install lands in level 0. Its
// disk has room for flushes and for staging, but not for compactions.
class LargeInstall : public ::testing::TestWithParam<bool> {
protected:
    static constexpr size_t kTables = 150;

    void SetUp() override {
        const auto db = open_plain(*env_);
        for (const char* key : {"a", "z"})
            ASSERT_TRUE(db->Put({}, key, "0").ok());
        ASSERT_TRUE(db->Flush({}).ok());
        compact_level_zero(*db, 6);
        fs_->set_free(uint64_t{16} * 1024);
    }

    void open() {
        engine_.reset();
        engine_ = opened(open_rocks_with({.directory = "/db",
                                          .write_buffer_bytes = uint64_t{64} * 1024,
                                          .reserve_bytes = 0,
                                          .staged_file_bytes = 100,
                                          .is_bulk = GetParam()},
                                         {.env = env_.get(),
                                          .reclaim_pause = microseconds(1000),
                                          .news = [this] { news_.tell(); }}));
    }

    void install() {
        const auto staging = engine_->stage({{b("x/"), b("x0")}}).value();
        for (size_t i = 0; i < kTables; ++i)
            ASSERT_TRUE(shard_.add(
                *staging, {{b("x/" + std::to_string(1000 + i)), b(std::string(100, 'v'))}}));
        ASSERT_TRUE(shard_.install(*staging, {}));
    }

    // The table of this flush overlaps all installed tables, so none of them can merely be moved.
    void flush_across() {
        port::EngineBatch batch = put("b", "1");
        batch.put(b("y"), b("1"));
        ASSERT_TRUE(engine_->write(batch));
        engine_->request_flush();
        news_.until([&] { return engine_->durable() == engine_->written(); });
    }

    bool stops_at_the_usual_number() const {
        std::string newest;
        for (auto& [name, content] : fs_->files())
            if (name.starts_with("/db/OPTIONS-") && !name.contains('.')) newest = content;
        return newest.contains("level0_stop_writes_trigger=96\n");
    }

    const std::shared_ptr<FaultFs> fs_ = std::make_shared<FaultFs>(Prng(1));
    const std::unique_ptr<rocksdb::Env> env_ = make_fault_env(fs_);
    News news_;
    TestShard shard_;
    std::unique_ptr<port::Engine> engine_;
};

TEST_P(LargeInstall, stalls_no_write_while_its_tables_are_in_level_zero) {
    open();
    ASSERT_NO_FATAL_FAILURE(install());
    ASSERT_NO_FATAL_FAILURE(flush_across());
    EXPECT_FALSE(engine_->is_behind());
    EXPECT_FALSE(stops_at_the_usual_number());

    open();
    news_.until([&] { return engine_->write(put("b", "2")).has_value(); });
    EXPECT_FALSE(stops_at_the_usual_number());

    fs_->set_free(uint64_t{1} << 40);
    news_.until([&] {
        engine_->request_flush();
        return stops_at_the_usual_number();
    });
    EXPECT_EQ(engine_->snapshot()->scan("x/", "x0", {})->size(), kTables);
}

INSTANTIATE_TEST_SUITE_P(MainAndBulk, LargeInstall, ::testing::Bool());

// An engine with tiny levels, and a map of what it must hold. A group has a span in each space.
class Groups {
public:
    explicit Groups(uint64_t seed) : prng_(seed) {
        if (prng_.chance(0.3)) fs_->set_free(kReserve - 1, 0.02);
        open();
    }

    void step() {
        const uint64_t draw = prng_.below(100);
        if (draw < 30) return install_several();
        if (draw < 95) return write();
        if (draw < 99) return check();
        open();
    }

    void check() {
        if (view_) compare();
        view_ = engine_->snapshot();
        viewed_.clear();
        for (const auto& [key, value] : model_)
            viewed_.push_back({key, value});
        compare();
        if (prng_.chance(0.5)) view_.reset();
    }

    ptrdiff_t close_and_count_levels() {
        view_.reset();
        engine_.reset();
        rocksdb::ColumnFamilyMetaData tables;
        open_plain(*env_)->GetColumnFamilyMetaData(&tables);
        return std::ranges::count_if(tables.levels, [](const auto& l) { return l.size > 0; });
    }

private:
    static constexpr uint64_t kGroups = 100, kRows = 40, kReserve = 1 << 24;
    static constexpr std::string_view kSpaces = "dx";

    static Bytes key_of(char space, uint64_t group, uint64_t row = 0) {
        return b(space + std::to_string(10'000 + (group * kRows) + row));
    }

    Bytes any_value() {
        std::string value;
        for (uint64_t parts = prng_.below(40); parts > 0; --parts)
            value += std::to_string(prng_.next());
        return b(value);
    }

    void open() {
        view_.reset();
        engine_.reset();
        engine_ = open_rocks_with({.directory = "/db",
                                   .write_buffer_bytes = 4096,
                                   .reserve_bytes = kReserve,
                                   .staged_file_bytes = 8192,
                                   .background_jobs = jobs_,
                                   .is_bulk = is_bulk_},
                                  {.env = env_.get(),
                                   .space_retry = microseconds(200),
                                   .reclaim_pause = microseconds(1000),
                                   .news = [this] { news_.ring(); }})
                      .value();
    }

    template <typename Call>
    void until_taken(Call call) {
        int refusals = 0;
        for (auto done = call(); !done; done = call()) {
            ASSERT_EQ(done.error().code, Errc::NoSpace) << done.error().describe();
            ASSERT_LT(++refusals, 10'000);
            news_.wait(milliseconds(20));
        }
    }

    void erase(const port::Span& span) {
        model_.erase(model_.lower_bound(span.from), model_.lower_bound(span.to));
    }

    std::unique_ptr<port::Staging> stage(uint64_t group) {
        std::vector<port::Span> spans;
        for (const char space : kSpaces) {
            spans.push_back({key_of(space, group), key_of(space, group + 1)});
            erase(spans.back());
        }
        auto staging = engine_->stage(spans).value();
        for (const char space : kSpaces) {
            if (prng_.chance(0.4)) continue;
            for (uint64_t row = prng_.below(3); row < kRows; row += prng_.between(1, 6)) {
                const Bytes key = key_of(space, group, row);
                const Rows rows{{key, model_[key] = any_value()}};
                until_taken([&] { return shard_.add(*staging, rows); });
            }
        }
        return staging;
    }

    void install_several() {
        std::vector<std::unique_ptr<port::Staging>> stagings(prng_.between(1, 4));
        for (auto& staging : stagings)
            staging = stage(prng_.below(kGroups));
        for (const auto& staging : stagings) {
            const Bytes key = key_of('m', prng_.below(kGroups));
            port::EngineBatch meta;
            meta.put(key, model_[key] = any_value());
            until_taken([&] { return shard_.install(*staging, meta); });
        }
    }

    void write() {
        port::EngineBatch batch;
        const char space = kSpaces[prng_.below(kSpaces.size())];
        const uint64_t group = prng_.below(kGroups);
        if (prng_.chance(0.2)) {
            const port::Span span{key_of(space, group, prng_.below(2) * prng_.below(kRows)),
                                  key_of(space, group + prng_.between(1, 12))};
            batch.del_range(span.from, span.to);
            erase(span);
        }
        for (uint64_t count = prng_.below(20); count > 0; --count) {
            const Bytes key = key_of(space, group, prng_.below(kRows));
            if (prng_.chance(0.8)) {
                batch.put(key, model_[key] = any_value());
            } else {
                batch.del(key);
                model_.erase(key);
            }
        }
        until_taken([&] { return engine_->write(batch); });
        if (prng_.chance(0.3)) engine_->request_flush();
    }

    void compare() {
        ASSERT_TRUE(view_->scan("a", "z", {}).value() == viewed_);
        Rows down = view_->scan_down("a", "z", {}).value();
        std::ranges::reverse(down);
        ASSERT_TRUE(down == viewed_);
        for (size_t i = 0; i < viewed_.size(); i += prng_.between(1, 40))
            ASSERT_EQ(view_->get(viewed_[i].key.view()).value(), viewed_[i].value);
    }

    Prng prng_;
    const bool is_bulk_ = prng_.chance(0.5);
    const uint32_t jobs_ = prng_.chance(0.5) ? 2 : 4;
    const std::shared_ptr<FaultFs> fs_ = std::make_shared<FaultFs>(prng_.split());
    const std::unique_ptr<rocksdb::Env> env_ = make_fault_env(fs_);
    Bell news_;
    TestShard shard_;
    std::unique_ptr<port::Engine> engine_;
    std::unique_ptr<port::EngineSnapshot> view_;
    std::map<Bytes, Bytes> model_;
    Rows viewed_;
};

TEST(RocksInstall, many_groups_keep_their_rows_through_compactions_of_many_levels) {
    ptrdiff_t levels = 0;
    const auto run = [&levels](uint64_t seed, Outcome&) {
        Groups groups(seed);
        for (int i = 0; i < 300 && !HasFailure(); ++i)
            groups.step();
        groups.check();
        levels = std::max(levels, groups.close_and_count_levels());
        return std::string(HasFailure() ? "see above" : "");
    };
    EXPECT_EQ(run_seeds(1, (sequences_asked_for(400) + 199) / 200, run).failures,
              std::vector<std::string>());
    // RocksDB's threads take part in the draw, so a third level may need further sequences.
    for (uint64_t seed = 100; levels < 3 && seed < 120; ++seed)
        ASSERT_EQ(run_seeds(seed, 1, run).failures, std::vector<std::string>());
    EXPECT_GE(levels, 3);
}

}  // namespace
}  // namespace asterias::engine::install_test
