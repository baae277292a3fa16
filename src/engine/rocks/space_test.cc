// Space on the disk: what deletions give back, and what compactions leave alone.
#include <filesystem>
#include <fstream>
#include <semaphore>
#include <thread>

#include <gtest/gtest.h>

#include "engine/rocks/rocks_test_bench.h"
#include "engine/rocks/space_internal.h"
#include "port/disk.h"

namespace asterias::engine::space_test {
namespace {

using port::EngineBatch;
using Spans = std::vector<EmptiedSpans::Span>;

constexpr uint64_t kReserve = 1 << 20;

EngineBatch del_range(std::string_view from, std::string_view to) {
    EngineBatch batch;
    batch.del_range(b(from), b(to));
    return batch;
}

TEST(EmptiedSpans, a_key_that_is_written_later_leaves_its_span) {
    EmptiedSpans spans;
    auto batch = del_range("b", "f");
    const auto number = spans.begin(batch);
    EXPECT_TRUE(spans.up_to(100).empty()) << "it is not written yet";
    spans.written(number, batch, 7);
    spans.touch(put("c", "1"));
    spans.touch(put("x", "1"));
    EXPECT_TRUE(spans.up_to(6).empty()) << "the deletion is not durable yet";
    EXPECT_EQ(spans.up_to(7), (Spans{{"b", "c", 7, 7}, {std::string("c\0", 2), "f", 7, 7}}));
    spans.forget({"b", "f", 6, 6});
    EXPECT_FALSE(spans.empty()) << "it was deleted again";
    spans.forget({"b", "f", 7, 7});
    EXPECT_TRUE(spans.empty());
}

TEST(CompactionGate, without_room_a_compaction_waits_for_the_one_that_runs) {
    CompactionGate gate;
    std::counting_semaphore<> refused(0);
    gate.limit([&](int) {
        refused.release();
        return false;
    });
    const rocksdb::CompactionJobInfo job{};
    gate.OnCompactionBegin(nullptr, job);
    std::atomic<bool> has_ended = false;
    const std::jthread second([&] {
        gate.OnCompactionBegin(nullptr, job);
        EXPECT_TRUE(has_ended);
    });
    refused.acquire();
    has_ended = true;
    gate.OnCompactionCompleted(nullptr, job);
}

TEST(EmptiedSpans, the_order_within_a_batch_decides) {
    EmptiedSpans spans;
    EngineBatch batch;
    batch.del_range(b("a"), b("z"));
    batch.put(b("m"), b("1"));
    batch.del_range(b("k"), b("n"));
    batch.put(b("y"), b("1"));
    spans.written(spans.begin(batch), batch, 4);
    for (const auto& [from, to, earliest, deletion] : spans.up_to(4)) {
        EXPECT_FALSE(from <= "y" && "y" < to) << from << " to " << to;
        EXPECT_EQ(earliest, 1u);
    }
}

TEST(EmptiedSpans, a_later_deletion_takes_over_what_it_covers_and_a_refused_one_leaves_nothing) {
    EmptiedSpans spans;
    const auto first = del_range("a", "m");
    spans.written(spans.begin(first), first, 1);
    const auto second = del_range("g", "z");
    const auto number = spans.begin(second);
    EXPECT_EQ(spans.up_to(1), (Spans{{"a", "g", 1, 1}}));
    spans.forget({"a", "g", 1, 1});
    spans.refused(number);
    EXPECT_TRUE(spans.empty());
}

rocksdb::SstFileMetaData table(std::string first, std::string last, uint64_t newest) {
    rocksdb::SstFileMetaData made;
    made.smallestkey = std::move(first);
    made.largestkey = std::move(last);
    made.largest_seqno = newest;
    return made;
}

// The span from "b" to "y" was deleted by a batch with the numbers 9 to 12.
TablePlan plan_for(const std::vector<rocksdb::SstFileMetaData>& upper,
                   const std::vector<rocksdb::SstFileMetaData>& lower) {
    rocksdb::ColumnFamilyMetaData tables;
    tables.levels.emplace_back(0, 0, std::vector<rocksdb::SstFileMetaData>());
    tables.levels.emplace_back(1, 0, std::vector(upper));
    tables.levels.emplace_back(2, 0, std::vector(lower));
    return plan_tables({{"b", "y", 9, 12}}, tables);
}

TEST(TablePlan, a_table_that_may_hold_the_tombstone_stays_while_a_table_lies_under_it) {
    using Ranges = std::vector<TablePlan::Range>;
    const auto edge = table("a", "d", 1);
    const auto inner = table("m", "p", 1);
    const TablePlan covered = plan_for({table("c", "f", 9)}, {edge, inner});
    EXPECT_EQ(covered.lids, (Ranges{{"c", "f"}}));
    EXPECT_EQ(covered.deletable, (Ranges{{std::string("f\0", 2), "y"}}));
    EXPECT_TRUE(covered.finished.empty());

    EXPECT_EQ(plan_for({table("c", "f", 8)}, {edge}).deletable, (Ranges{{"b", "y"}})) << "older";
    EXPECT_EQ(plan_for({table("e", "f", 9)}, {edge}).deletable, (Ranges{{"b", "y"}})) << "apart";
    EXPECT_EQ(plan_for({table("c", "y", 9)}, {edge}).finished.size(), 1u);
}

TEST(TablePlan, a_span_is_not_finished_while_one_of_its_tables_is_being_compacted) {
    auto busy = table("m", "p", 1);
    busy.being_compacted = true;
    const TablePlan plan = plan_for({}, {busy});
    EXPECT_TRUE(plan.deletable.empty());
    EXPECT_TRUE(plan.finished.empty());
}

TEST(Sizes, on_a_small_disk_the_largest_compaction_and_the_memtables_fit_into_the_reserve) {
    constexpr uint64_t kMiB = 1 << 20;
    for (const uint64_t capacity : {480 * kMiB, 600 * kMiB, 1024 * kMiB, 4096 * kMiB}) {
        const Sizes sizes = sizes_for(32 * kMiB, capacity);
        const uint64_t from_level_0 = 4 * sizes.write_buffer_bytes + sizes.level_base_bytes;
        const uint64_t largest = std::max(from_level_0, sizes.compaction_bytes_max);
        EXPECT_LE(largest + 3 * sizes.write_buffer_bytes, port::default_reserve(capacity))
            << capacity / kMiB;
    }
    EXPECT_EQ(sizes_for(32 * kMiB, 1000 * 1024 * kMiB).write_buffer_bytes, 32 * kMiB);
}

TEST(Sizes, level_0_collects_more_tables_only_if_their_compaction_fits_into_the_reserve) {
    constexpr uint64_t kMiB = 1 << 20, kGiB = 1 << 30;
    EXPECT_EQ(sizes_for(16 * kMiB, 100 * kGiB).young_tables_compacted, 8);
    EXPECT_EQ(sizes_for(16 * kMiB, 8 * kGiB).young_tables_compacted, 4);
    EXPECT_EQ(sizes_for(256 * kMiB, 1000 * kGiB).young_tables_compacted, 4);
    EXPECT_EQ(sizes_for(16 * kMiB, std::nullopt).young_tables_compacted, 4);
}

// An engine on a FaultFs that has as much space as the test says.
struct Store {
    explicit Store(bool bulk = false) : is_bulk(bulk) { open(); }
    ~Store() { engine.reset(); }

    void open() {
        RocksOptions options{.directory = "/db",
                             .write_buffer_bytes = 64 * 1024,
                             .write_buffers_max = 2,
                             .block_cache_bytes = 256 * 1024,
                             .read_threads = 1,
                             .reserve_bytes = kReserve,
                             .is_bulk = is_bulk};
        engine = opened(open_rocks_with(options, {.env = env.get(),
                                                  .space_retry = microseconds(200),
                                                  .reclaim_pause = microseconds(500),
                                                  .news = [this] { news.tell(); }}));
    }
    void crash() {
        fs->set_mode(FaultFs::Mode::Dead);
        engine.reset();
        fs->crash();
        open();
    }
    void write(const EngineBatch& batch) {
        news.until([&] { return engine->write(batch).has_value(); });
    }
    void flush() {
        engine->request_flush();
        news.until([&] { return engine->durable() == engine->written(); });
    }
    // Rows of 1000 bytes that no compression makes smaller, flushed and compacted.
    void fill(int rows) {
        Prng prng(1);
        for (int i = 0; i < rows; ++i) {
            std::string value(1000, ' ');
            for (char& c : value)
                c = static_cast<char>(prng.below(256));
            write(put(key(i), value));
        }
        flush();
    }
    static std::string key(int i) { return "k" + std::to_string(10'000 + i); }
    uint64_t table_bytes() {
        uint64_t bytes = 0;
        for (const auto& [name, content] : fs->files())
            if (name.ends_with(".sst")) bytes += content.size();
        return bytes;
    }
    void until_tables_take_less_than(uint64_t bytes) {
        fs->on_call([this] { news.tell(); });
        news.until([&] { return table_bytes() < bytes; });
        fs->on_call({});
    }

    const bool is_bulk;
    News news;
    std::shared_ptr<FaultFs> fs = std::make_shared<FaultFs>(Prng(1));
    std::unique_ptr<rocksdb::Env> env = make_fault_env(fs);
    std::unique_ptr<port::Engine> engine;
};

TEST(Space, while_it_is_short_a_few_deletions_free_what_they_delete) {
    Store store;
    store.fill(3000);
    const uint64_t full = store.table_bytes();
    store.fs->set_free(kReserve - 1);
    for (int i = 0; i < 3000; i += 2) {
        EngineBatch batch;
        batch.del(b(Store::key(i)));
        store.write(batch);
    }
    store.until_tables_take_less_than(full * 6 / 10);
    EXPECT_FALSE((*store.engine->snapshot()->get(Store::key(2000))).has_value());
    EXPECT_TRUE((*store.engine->snapshot()->get(Store::key(2001))).has_value());
}

TEST(Space, a_bulk_engine_frees_deleted_rows_also_while_there_is_space) {
    Store store(true);
    store.fill(1000);
    const uint64_t full = store.table_bytes();
    EngineBatch batch;
    for (int i = 0; i < 900; ++i)
        batch.del(b(Store::key(i)));
    store.write(batch);
    store.until_tables_take_less_than(full / 2);
    EXPECT_EQ(store.engine->snapshot()->scan("k", "l", {})->size(), 100u);
}

TEST(Space, tables_in_a_deleted_range_go_when_the_deletion_is_durable_and_no_older_view_is_left) {
    Store store;
    store.fill(3000);
    const uint64_t full = store.table_bytes();
    auto view = store.engine->snapshot();
    store.write(del_range(Store::key(0), Store::key(2990)));
    store.write(put(Store::key(1000), "new"));
    store.flush();
    EXPECT_GT(store.table_bytes(), full * 9 / 10) << "the view still reads them";
    EXPECT_TRUE((*view->get(Store::key(5))).has_value());
    view.reset();
    store.until_tables_take_less_than(full / 2);
    store.crash();
    const auto left = store.engine->snapshot()->scan(Store::key(0), Store::key(2991), {});
    ASSERT_TRUE(left);
    ASSERT_EQ(left->size(), 2u);
    EXPECT_EQ((*left)[0], (port::KeyValue{b(Store::key(1000)), b("new")}));
}

TEST(Space, a_deleted_range_is_freed_also_if_its_tombstone_went_down_under_a_view) {
    Store store;
    store.fill(3000);
    const uint64_t full = store.table_bytes();
    auto view = store.engine->snapshot();
    store.write(del_range(Store::key(100), Store::key(2900)));
    for (int i = 0; i < 10; ++i)
        store.fill(100);
    view.reset();
    store.until_tables_take_less_than(full / 2);
    EXPECT_EQ(store.engine->snapshot()->scan("k", "l", {})->size(), 200u);
}

TEST(Space, many_deleted_ranges_are_freed_although_none_holds_a_whole_table) {
    Store store;
    store.fill(3000);
    const uint64_t full = store.table_bytes();
    EngineBatch batch;
    for (int i = 0; i < 3000; i += 20)
        batch.del_range(Bytes::copy(Store::key(i)), Bytes::copy(Store::key(i + 19)));
    store.write(batch);
    store.flush();
    store.until_tables_take_less_than(full / 4);
    EXPECT_EQ(store.engine->snapshot()->scan("", "", {})->size(), 150u);
}

TEST(Space, a_compaction_that_does_not_fit_gives_up_and_is_made_when_there_is_space) {
    Store store;
    store.fs->set_free(1000);  // less than the memtables need: flushes go on, compactions do not
    for (int i = 0; i < 15; ++i)
        store.fill(100);
    const uint64_t all = store.table_bytes();
    EXPECT_GT(all, 1'200'000u);
    store.fs->set_free(uint64_t{1} << 40);
    store.until_tables_take_less_than(all / 3);
    EXPECT_EQ(store.engine->snapshot()->scan("k", "l", {})->size(), 100u);
}

TEST(Space, after_a_compaction_gave_up_the_next_may_use_most_of_the_space_for_flushes) {
    Store store;
    store.fill(3000);
    const uint64_t full = store.table_bytes();
    store.fs->set_free(100'000);  // less than the two memtables
    EngineBatch batch;
    for (int i = 0; i < 3000; i += 2)
        batch.del(b(Store::key(i)));
    store.write(batch);
    store.until_tables_take_less_than(full * 6 / 10);
    EXPECT_EQ(store.engine->snapshot()->scan(Store::key(0), Store::key(100), {})->size(), 50u);
}

using RealSpace = InDirectory;

TEST_F(RealSpace, an_engine_that_cannot_open_for_lack_of_space_removes_what_no_manifest_names) {
    const RocksOptions options{.directory = directory_};
    ASSERT_TRUE(opened(open_rocks(options))->write(put("k", "1")));
    const std::string cut = directory_ + "/999999.sst";
    std::ofstream(cut) << "half a table";
    make_room_to_open(make_options(options, rocksdb::Env::Default(), make_cache(0)), directory_);
    EXPECT_FALSE(std::filesystem::exists(cut));
    EXPECT_EQ(*opened(open_rocks(options))->snapshot()->get("k"), b("1"));
}

}  // namespace
}  // namespace asterias::engine::space_test
