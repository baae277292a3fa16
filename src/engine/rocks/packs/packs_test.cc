#include <algorithm>

#include <gtest/gtest.h>

#include "base/mutant.h"
#include "engine/conformance/test_shard.h"
#include "engine/rocks/packs/format.h"
#include "engine/rocks/rocks_test_subject.h"

namespace asterias::engine::packs_test {
namespace {

using port::EngineBatch;
using Form = port::NamedRow::Form;

const port::Span kAll{Bytes::literal("k"), Bytes::literal("l")};

constexpr uint64_t kKiB = 1024, kPackBytes = 256 * kKiB;  // with the buffers of a FaultyDisk

PackRule rule_from(size_t value_bytes_min) {
    return {.stream_of = [](std::string_view key) { return key.substr(0, key == "mark" ? 0 : 1); },
            .value_bytes_min = value_bytes_min,
            .writers = 2};
}

std::string key_of(size_t number) { return "k" + std::to_string(1000 + number); }

// An engine with packs, and the values that it should have.
class Packed {
public:
    explicit Packed(uint64_t seed = 1) : disk(Prng(seed)), prng_(seed) {
        disk.packs = rule_from(kKiB);
    }

    void open(bool is_released = true) {
        engine = opened(disk.open());
        if (is_released) engine->release_formats();
    }
    void crash() {
        disk.crash(std::move(engine));
        open();
    }
    // No value has a zero byte, so holes can be counted.
    std::string noise(size_t bytes) {
        std::string text(bytes, 'x');
        for (size_t i = 0; i < bytes; i += 7)
            text[i] = static_cast<char>(1 + prng_.below(255));
        return text;
    }
    void write(const EngineBatch& batch) {
        disk.news.until([&] { return write_aside(*engine, batch).has_value(); });
    }
    void fill(size_t count, size_t bytes) {
        for (size_t i = 0; i < count; ++i)
            write(put(key_of(i), values[key_of(i)] = noise(bytes)));
    }
    void remove_if(const std::function<bool(size_t)>& is_deleted) {
        EngineBatch batch;
        for (size_t i = 0, count = values.size(); i < count; ++i)
            if (is_deleted(i) && values.erase(key_of(i))) batch.del(b(key_of(i)));
        write(batch);
    }
    void flush() {
        engine->request_flush();
        disk.news.until([&] { return engine->durable() == engine->written(); });
    }
    // The collector reports each round while it has work. Stops early if the packs shrink.
    void await_rounds() {
        const uint64_t bytes = allocated(), end = disk.news.count() + 300;
        disk.news.until([&] { return disk.news.count() >= end || allocated() < bytes; });
    }

    std::map<std::string, std::string> files(std::string_view suffix = ".pack") const {
        auto all = disk.fs->files();
        std::erase_if(all, [&](const auto& file) { return !file.first.ends_with(suffix); });
        return all;
    }
    uint64_t allocated(std::string_view suffix = ".pack") const {
        uint64_t bytes = 0;
        for (const auto& [name, content] : files(suffix))
            bytes += content.size() - std::ranges::count(content, '\0');
        return bytes;
    }
    uint64_t written() const { return disk.fs->pack_traffic().written; }
    bool has_values(port::EngineSnapshot& view) const {
        const auto rows = view.scan("", "", {});
        return rows && std::ranges::equal(*rows, values, [](const auto& row, const auto& value) {
                   return row.key.view() == value.first && row.value.view() == value.second;
               });
    }
    bool has_values() const { return has_values(*engine->snapshot()); }
    port::ValueStore& store() const { return *engine->values(); }
    port::NamedRows names() const { return store().view()->list(kAll, {}).value().rows; }
    std::vector<port::KeyValue> values_of(const port::NamedRows& names) const {
        std::vector<port::KeyValue> found;
        for (const port::NamedRow& name : names)
            found.push_back({name.key, b(values.at(name.key.str()))});
        return found;
    }

    FaultyDisk disk;
    std::unique_ptr<port::Engine> engine;
    std::map<std::string, std::string> values;

private:
    Prng prng_;
};

TEST(PackConformance, EveryRandomSequenceKeepsTheContract) {
    RocksSubject subject(0, rule_from(8));
    const auto outcome = run_conformance(subject, 1, sequences_asked_for(400) / 2);
    EXPECT_TRUE(outcome.failures.empty()) << outcome.describe();
    EXPECT_GT(outcome.count(Seen::DamageReported), 0);
    EXPECT_GT(outcome.count(Seen::StagedInSteps), 0);
}

TEST(PackConformance, DeletedRangesAndSnapshotsKeepTheContract) {
    RocksSubject subject(kReserve * 3 / 4, rule_from(kKiB));
    const auto outcome = run_bulk_conformance(subject, 1, (sequences_asked_for(400) + 99) / 100);
    EXPECT_EQ(outcome.failures, std::vector<std::string>());
}

TEST(Packs, TakeEachValueOnceAndGoWithTheirValues) {
    Packed p;
    p.open();
    p.fill(100, 16 * kKiB);
    p.flush();
    EXPECT_TRUE(p.has_values());
    EXPECT_LT(p.allocated(".sst"), 100 * kKiB);

    EngineBatch batch;
    batch.del_range(b(key_of(0)), b(key_of(100)));
    p.write(batch);
    p.disk.news.until([&] { return p.files().empty(); });
    EXPECT_EQ(p.written(), 1600 * kKiB);
}

TEST(Packs, ScatteredDeletionsBecomeHoles) {
    Packed p;
    p.open();
    p.fill(24, 64 * kKiB);
    p.remove_if([](size_t i) { return i % 2 == 1; });
    p.disk.news.until([&] { return p.allocated() == 12 * 64 * kKiB; });
    EXPECT_EQ(p.written(), 24 * 64 * kKiB);
    p.crash();
    EXPECT_TRUE(p.has_values());
}

TEST(Packs, ASnapshotKeepsNoPackThatIsNewer) {
    Packed p;
    p.open();
    p.fill(16, 16 * kKiB);  // exactly one pack
    const auto before = p.values;
    const auto view = p.engine->snapshot();
    p.remove_if([](size_t) { return true; });
    p.fill(32, 16 * kKiB);
    p.remove_if([](size_t) { return true; });
    p.disk.news.until([&] { return p.files().size() == 1; });
    p.values = before;
    EXPECT_TRUE(p.has_values(*view));
}

TEST(Packs, AreRewrittenIfTheFileSystemHasNoHoles) {
    Packed p;
    p.disk.fs->forbid_holes();
    p.open();
    p.fill(128, 16 * kKiB);
    p.remove_if([](size_t i) { return i % 4 != 0; });
    const uint64_t live = 32 * 16 * kKiB;
    p.disk.news.until([&] { return p.allocated() <= live + live / 8 + kPackBytes / 4; });
    EXPECT_LE(p.written(), 128 * 16 * kKiB + live);
    p.crash();
    EXPECT_TRUE(p.has_values());
}

TEST(Packs, WhatACrashLeftWithoutPointersIsFreed) {
    Packed p;
    p.open();
    p.disk.fs->put("/db/77.pack", p.noise(100 * kKiB));
    p.fill(1, 16 * kKiB);
    p.flush();
    p.crash();
    p.disk.news.until([&] { return p.allocated() == 16 * kKiB; });
    EXPECT_TRUE(p.has_values());
}

TEST(Packs, APartIsReadAloneAndDamageIsReportedWhereItIs) {
    Packed p;
    p.open();
    p.fill(1, 1024 * kKiB);
    const std::string& value = p.values[key_of(0)];
    const auto part = [&](size_t at) {
        return p.engine->snapshot()->get_bytes(key_of(0), {at, 100});
    };
    EXPECT_EQ(part(500'000).value(), b(value.substr(500'000, 100)));
    EXPECT_EQ(p.disk.fs->pack_traffic().read, packs::kBlockBytes);

    p.engine.reset();
    auto [name, content] = *p.files().begin();
    content[10] ^= 1;
    p.disk.fs->put(name, content);
    p.open();
    EXPECT_EQ(error_of(part(0)), Errc::Unavailable);
    EXPECT_EQ(part(500'000).value(), b(value.substr(500'000, 100)));
}

TEST(Packs, ATornOrMissingPackCostsOnlyItsValuesUntilTheyAreMended) {
    for (const bool is_missing : {false, true}) {
        Packed p;
        p.open();
        p.fill(12, 64 * kKiB);
        p.engine.reset();
        const auto [name, content] = *p.files().rbegin();
        is_missing ? p.disk.fs->remove(name) : p.disk.fs->put(name, content.substr(0, 100'000));
        p.open();
        EXPECT_TRUE(p.store().was_incomplete());
        p.write(put("k", p.values["k"] = p.noise(64 * kKiB)));
        EXPECT_EQ(p.files().contains(name), !is_missing) << "its number is not used again";
        auto earlier = p.engine->snapshot();
        EXPECT_EQ(error_of(earlier->get(key_of(11))), Errc::Unavailable);
        EXPECT_TRUE(earlier->get(key_of(7)));

        auto names = p.names();
        std::erase_if(names, [](const auto& row) { return row.form != Form::Damaged; });
        EXPECT_EQ(names.size(), is_missing ? 4 : 3);
        p.disk.news.until([&] { return p.store().mend(p.values_of(names)).has_value(); });
        EXPECT_TRUE(p.has_values(*earlier));
        earlier.reset();
        p.engine.reset();
        p.open();
        EXPECT_FALSE(p.store().was_incomplete());
        EXPECT_TRUE(p.has_values());
    }
}

TEST(Packs, AMendNeitherBringsBackNorReplacesAValue) {
    Packed p;
    p.open();
    p.fill(2, 2 * kKiB);
    const auto names = p.names();
    const auto before = p.values_of(names);
    p.remove_if([](size_t) { return true; });
    p.fill(1, 2 * kKiB);
    ASSERT_TRUE(p.store().mend(before));
    EXPECT_TRUE(p.has_values());
    for (const port::NamedRow& name : names)
        EXPECT_EQ(p.store().read(name).value().form, Form::Gone);
}

TEST(Packs, AMendedValueIsReadFromMemoryWhileTheDiskIsFull) {
    Packed p;
    p.open();
    p.fill(1, 2 * kKiB);
    ASSERT_TRUE(p.store().release(p.names()));
    EXPECT_FALSE(p.has_values());
    p.disk.fs->set_mode(FaultFs::Mode::Full);
    EXPECT_EQ(error_of(p.store().mend(p.values_of(p.names()))), Errc::NoSpace);
    EXPECT_TRUE(p.has_values());
    EXPECT_EQ(p.names()[0].form, Form::Damaged);
    p.disk.fs->set_mode(FaultFs::Mode::Healthy);
}

TEST(Packs, ASnapshotByNamesFreesFirstAndKeepsItsSparesOverARestart) {
    Packed sender, p;  // the same seed gives the same values
    sender.open();
    p.open();
    sender.fill(48, 16 * kKiB);
    p.fill(32, 16 * kKiB);
    const auto view = sender.store().view();
    sender.remove_if([](size_t i) { return i < 16; });
    sender.disk.news.until([&] { return sender.allocated() == 32 * 16 * kKiB; });

    auto deleted = p.names();
    deleted.resize(16);
    ASSERT_TRUE(p.store().release(deleted));
    p.disk.news.until([&] { return p.allocated() == 16 * 16 * kKiB; });
    const auto names = sender.names();
    const auto lacking = p.store().prepare(kAll, names).value();
    EXPECT_EQ(lacking.size(), 16);
    ASSERT_TRUE(p.store().add_spares(sender.values_of(lacking)));
    EXPECT_EQ(p.names().size(), 32) << "no reader sees a spare";

    p.engine.reset();
    p.disk.fs->put("/db/77.pack", p.noise(kKiB));  // it goes once the packs are checked
    p.open();
    p.disk.news.until([&] { return !p.files().contains("/db/77.pack"); });
    EXPECT_TRUE(p.store().prepare(kAll, names).value().empty());
    ASSERT_TRUE(TestShard().install(*p.engine, {kAll}, p.store().view()->link(names).value()));
    ASSERT_TRUE(p.store().drop_spares(kAll));
    p.values = sender.values;
    EXPECT_TRUE(p.has_values());
    EXPECT_EQ(p.written(), 48 * 16 * kKiB);

    EngineBatch batch;
    batch.del_range(kAll.from, kAll.to);
    p.write(batch);
    p.disk.news.until([&] { return p.files().empty(); });
}

// Without compactions, the tables of level 0 would stop the flush that frees the space of packs.
TEST(Packs, TheirTablesAreCompactedWithLessSpaceThanTheMemtablesCouldNeed) {
    Packed p;
    p.open();
    p.disk.fs->set_free(100 * kKiB);
    for (int flushes = 0; flushes < 60; ++flushes) {
        p.fill(2, 2 * kKiB);
        p.flush();
    }
    EXPECT_TRUE(p.has_values());
}

TEST(Packs, BeginWithTheirReleaseAndTakeOverOldValues) {
    Packed p;
    p.open(false);
    p.fill(64, 16 * kKiB);
    p.flush();
    p.engine.reset();
    p.disk.packs = {};
    p.open(false);
    EXPECT_TRUE(p.has_values()) << "an engine without packs reads the directory";

    p.engine.reset();
    p.disk.packs = rule_from(kKiB);
    p.open();
    p.disk.news.until(
        [&] { return p.written() >= 1024 * kKiB && p.allocated(".sst") < 300 * kKiB; });
    EXPECT_EQ(p.written(), 1024 * kKiB);
    p.crash();
    EXPECT_TRUE(p.has_values());
}

TEST(Packs, AStagingWritesOnceAndFreesWhatItReplacesOrAbandons) {
    Packed p;
    p.open();
    p.fill(20, 16 * kKiB);
    TestShard shard;
    std::vector<port::KeyValue> content;
    p.values.clear();
    for (size_t i = 100; i < 140; ++i)
        content.push_back({b(key_of(i)), b(p.values[key_of(i)] = p.noise(16 * kKiB))});
    const std::vector<port::Span> spans{{b("k"), b("l")}};
    ASSERT_TRUE(shard.add(**p.engine->stage(spans), content));
    p.disk.news.until([&] { return p.allocated() == 20 * 16 * kKiB; });

    ASSERT_TRUE(shard.install(*p.engine, spans, content));
    p.disk.news.until([&] { return p.allocated() == 40 * 16 * kKiB; });
    EXPECT_EQ(p.written(), 100 * 16 * kKiB);
    p.crash();
    EXPECT_TRUE(p.has_values());
}

TEST(Packs, AValueForWhichNoPackHasSpaceStaysInTheTables) {
    Packed p;
    p.open();
    p.fill(1, 2 * kKiB);
    p.flush();
    p.disk.fs->set_mode(FaultFs::Mode::Full);
    p.write(put(key_of(1), p.values[key_of(1)] = p.noise(2 * kKiB)));
    EXPECT_TRUE(p.has_values());
    p.disk.fs->set_mode(FaultFs::Mode::Healthy);
    p.flush();
    p.crash();
    EXPECT_TRUE(p.has_values());
}

// Each of the following returns whether the values were kept. Each has a planted bug.

bool survive_a_crash_after_a_flush() {
    bool is_whole = true;
    for (uint64_t seed = 1; seed <= 5; ++seed) {
        Packed p(seed);
        p.open();
        p.fill(3, 16 * kKiB);
        p.flush();
        p.crash();
        is_whole &= p.has_values();
    }
    return is_whole;
}

bool survive_a_deletion_that_a_crash_undoes() {
    Packed p;
    p.open();
    p.fill(20, 16 * kKiB);
    p.flush();
    const auto before = p.values;
    p.disk.fs->hold_tables(true);
    p.remove_if([](size_t) { return true; });
    p.await_rounds();
    p.crash();
    p.values = before;
    return p.has_values();
}

bool stay_for_a_snapshot() {
    Packed p;
    p.open();
    p.fill(20, 16 * kKiB);
    const auto before = p.values;
    auto view = p.engine->snapshot();
    p.remove_if([](size_t) { return true; });
    p.await_rounds();
    p.values = before;
    const bool is_whole = p.has_values(*view);
    view.reset();
    p.disk.news.until([&] { return p.files().empty(); });
    return is_whole;
}

bool stay_for_a_link() {
    Packed p;
    p.open();
    p.fill(32, 16 * kKiB);  // two packs, which are checked and freed in their order
    auto names = p.names();
    names.resize(16);
    const auto view = p.store().view();
    const auto content = view->link(names).value();
    const auto linked = p.values_of(names);
    const std::string second = p.files().rbegin()->first;
    p.remove_if([](size_t) { return true; });
    p.disk.news.until([&] { return !p.files().contains(second); });
    EXPECT_TRUE(TestShard().install(*p.engine, {kAll}, content));
    const auto rows = p.engine->snapshot()->scan("", "", {});
    return rows && *rows == linked;
}

// The collector asks the rule about a value after it has read that value, and before it moves it.
bool outlast_the_move_of_an_older_value() {
    Packed p;
    std::atomic<bool> is_armed = false;
    p.disk.packs.stream_of = [&](std::string_view key) {
        if (is_armed.exchange(false)) EXPECT_TRUE(p.engine->write(put(key, "newer")));
        return key.substr(0, 1);
    };
    p.open(false);
    p.fill(2, 2 * kKiB);
    p.values[key_of(0)] = "newer";
    is_armed = true;
    p.engine->release_formats();
    p.disk.news.until([&] {
        const uint64_t read = p.disk.fs->pack_traffic().read;
        return p.engine->snapshot()->get(key_of(1)) && p.disk.fs->pack_traffic().read > read;
    });
    const bool is_whole = p.has_values();
    p.engine.reset();
    return is_whole;
}

TEST(Packs, SurviveACrashAfterAFlush) { EXPECT_TRUE(survive_a_crash_after_a_flush()); }
TEST(Packs, SurviveADeletionThatACrashUndoes) {
    EXPECT_TRUE(survive_a_deletion_that_a_crash_undoes());
}
TEST(Packs, StayForALink) { EXPECT_TRUE(stay_for_a_link()); }
TEST(Packs, StayForASnapshot) { EXPECT_TRUE(stay_for_a_snapshot()); }
TEST(Packs, AWriteOutlastsTheMoveOfAnOlderValue) {
    EXPECT_TRUE(outlast_the_move_of_an_older_value());
}

#ifdef ASTERIAS_MUTANTS
TEST(PlantedBugs, LoseValuesInTheTestsOfPacks) {
    const std::map<std::string, bool (*)()> tests = {
        {"engine_manifest_before_pack_sync", survive_a_crash_after_a_flush},
        {"engine_pack_freed_before_durable", survive_a_deletion_that_a_crash_undoes},
        {"engine_pack_freed_under_link", stay_for_a_link},
        {"engine_pack_freed_under_view", stay_for_a_snapshot},
        {"engine_pack_swap_unchecked", outlast_the_move_of_an_older_value}};
    for (const auto& [name, keeps_values] : tests) {
        set_mutant(name);
        EXPECT_FALSE(keeps_values()) << name;
    }
    set_mutant("");
}
#endif

}  // namespace
}  // namespace asterias::engine::packs_test
