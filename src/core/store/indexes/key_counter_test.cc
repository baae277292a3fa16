#include "core/store/indexes/key_counter.h"

#include <cmath>
#include <set>

#include <gtest/gtest.h>

#include "core/store/indexes/deadlines.h"

namespace asterias::kv {
namespace {

constexpr GroupId kGroup{3};
constexpr KeyspaceId kKeyspace{2};

Bytes record(bool deadline) {
    Record r;
    r.expiry_ms = deadline ? 1'000'000 : 0;
    r.value = Bytes::literal("v");
    return encode(r);
}

// An engine that a key count writes to, and the keys that there really are.
struct Bench {
    std::map<Bytes, Bytes> rows;
    std::map<Bytes, bool> keys;  // whether it has a deadline
    KeyCounter key_counter{kGroup, kKeyspace};
    std::vector<Write> made;

    void take() {
        for (const Write& write : made) {
            if (!write.until.empty())
                rows.erase(rows.lower_bound(write.key), rows.lower_bound(write.until));
            else if (write.record.empty())
                rows.erase(write.key);
            else
                rows[write.key] = write.record;
        }
        made.clear();
    }
    static Bytes key(uint16_t database, const std::string& name) {
        return data_key(kKeyspace, database, name);
    }
    void put(const Bytes& key, bool deadline = false) {
        keys[key] = deadline;
        key_counter.note({key, record(deadline)}, made);
        take();
    }
    void remove(const Bytes& key) {
        keys.erase(key);
        key_counter.note({key, {}}, made);
        take();
    }
    void flush(const Bytes& prefix) {
        const Bytes end = after_prefix(prefix);
        keys.erase(keys.lower_bound(prefix), keys.lower_bound(end));
        key_counter.note({prefix, {}, end}, made);
        take();
    }
    void reload() {
        key_counter = KeyCounter(kGroup, kKeyspace);
        for (const auto& [key, value] : rows) {
            const size_t head = std::min(value.size(), KeyCounter::kHeadBytes);
            ASSERT_TRUE(key_counter.load(key, value.slice(0, head)));
        }
        key_counter.loaded(made);
        take();
    }
    void walk() {
        const auto [from, to] = key_counter.begin_walk();
        for (const auto& [key, deadline] : keys)
            if (from <= key && key < to) key_counter.found(key, deadline, made);
        key_counter.end_walk(made);
        take();
    }
    uint64_t there(uint16_t database, bool deadlines = false) const {
        const Bytes prefix = database_prefix(kKeyspace, database);
        uint64_t n = 0;
        for (auto it = keys.lower_bound(prefix); it != keys.end(); ++it) {
            if (!it->first.view().starts_with(prefix.view())) break;
            n += !deadlines || it->second;
        }
        return n;
    }
    void expect_exact(uint16_t database) {
        const auto count = key_counter.count(database, {});
        ASSERT_TRUE(count);
        EXPECT_TRUE(count->exact);
        EXPECT_EQ(count->keys, there(database));
        EXPECT_EQ(count->deadlines, there(database, true));
    }
};

TEST(KeyCounter, CountsExactlyWhateverIsWrittenDeletedFlushedAndRestarted) {
    for (uint64_t seed = 1; seed <= 30; ++seed) {
        Prng prng(seed);
        Bench b;
        // Some keys are older than the key count: the walk over them goes on among the writes.
        for (uint64_t i = prng.below(50); i > 0; --i)
            b.keys[Bench::key(static_cast<uint16_t>(prng.below(3)), "k" + std::to_string(i))] =
                prng.chance(0.3);
        b.reload();
        ASSERT_TRUE(b.key_counter.wants_walk());
        EXPECT_FALSE(b.key_counter.count(0, {}));
        const auto view = b.keys;
        const auto range = b.key_counter.begin_walk();
        EXPECT_LE(range.from, Bench::key(0, ""));
        auto next = view.begin();
        bool walking = true;
        for (int step = 0; step < 600; ++step) {
            const Bytes key = Bench::key(static_cast<uint16_t>(prng.below(3)),
                                         "k" + std::to_string(prng.below(60)));
            const double draw = prng.unit();
            if (draw < 0.5) {
                b.put(key, prng.chance(0.3));
            } else if (draw < 0.9) {
                b.remove(key);
            } else if (draw < 0.92) {
                b.flush(prng.chance(0.5) ? data_prefix(kKeyspace) : database_prefix(kKeyspace, 1));
            } else if (!walking) {
                b.reload();
            }
            if (walking && next != view.end()) {
                b.key_counter.found(next->first, next->second, b.made);
                b.take();
                ++next;
            } else if (walking) {
                b.key_counter.end_walk(b.made);
                b.take();
                walking = false;
            }
            if (walking) continue;
            for (uint16_t database = 0; database < 3; ++database)
                b.expect_exact(database);
        }
    }
}

TEST(KeyCounter, AWalkThatACrashEndedBeginsAnew) {
    Bench b;
    for (int i = 0; i < 100; ++i)
        b.keys[Bench::key(0, std::to_string(i))] = false;
    b.key_counter.begin_walk();
    for (int i = 0; i < 50; ++i)
        b.key_counter.found(Bench::key(0, std::to_string(i)), false, b.made);
    b.take();
    b.remove(Bench::key(0, "7"));
    b.reload();
    EXPECT_FALSE(b.key_counter.count(0, {}));
    b.walk();
    b.expect_exact(0);
    b.reload();
    b.expect_exact(0);
}

TEST(KeyCounter, LargeDatabasesAreEstimatedWithinFivePercentAndSmallOnesExactAgain) {
    Bench b;
    b.walk();
    constexpr uint64_t kKeys = 300'000;
    const auto key = [](uint64_t i) { return Bench::key(0, "user:" + std::to_string(i)); };
    const auto error = [&] {
        const auto count = b.key_counter.count(0, {});
        const auto there = static_cast<double>(b.keys.size());
        return count ? std::abs(static_cast<double>(count->keys) - there) / there : 1;
    };
    for (uint64_t i = 0; i < kKeys; ++i) {
        b.put(key(i));
        if (i % 10'000 == 9'999) EXPECT_LT(error(), 0.05) << i;
    }
    EXPECT_LE(b.rows.size(), KeyCounter::kSampleMax + 2);
    b.reload();
    EXPECT_LT(error(), 0.05);
    for (uint64_t i = 0; i < kKeys - 100; ++i) {
        b.remove(key(i));
        if (b.key_counter.wants_walk()) b.walk();
        if (i % 10'000 == 9'999) EXPECT_LT(error(), 0.05) << i;
    }
    b.expect_exact(0);
    EXPECT_EQ(b.key_counter.count(0, {})->keys, 100u);
    Prng prng(2);
    for (int i = 0; i < 1000; ++i)
        ASSERT_TRUE(b.key_counter.draw(0, {}, prng)) << "few keys in a table that was large";
}

TEST(KeyCounter, KeysOfAKeyspaceThatIsElsewhereAreHidden) {
    Bench b;
    b.walk();
    for (const char* name : {"cart:1", "cart:2", "carts:1", "cart", "x"})
        b.put(Bench::key(0, name), true);
    EXPECT_EQ(b.key_counter.count(0, {"cart"})->keys, 3u);
    EXPECT_EQ(b.key_counter.count(0, {"cart"})->deadlines, 3u);
    EXPECT_EQ(b.key_counter.count(0, {"cart", "carts"})->keys, 2u);
    Prng prng(1);
    std::set<std::string> drawn;
    for (int i = 0; i < 100; ++i) {
        const auto row = b.key_counter.draw(0, {"cart"}, prng);
        ASSERT_TRUE(row);
        drawn.insert(KeyCounter::key_of(b.rows.at(*row)).str());
    }
    EXPECT_EQ(drawn, (std::set<std::string>{"carts:1", "cart", "x"}));
    EXPECT_FALSE(b.key_counter.draw(1, {}, prng));
}

TEST(Deadlines, EntriesAreInTheOrderOfTimeAndNameTheirRecord) {
    const Bytes key = Bench::key(7, "a:b");
    const Bytes entry = deadline_key(kGroup, 1'000'000, key);
    const auto decoded = decode_deadline(entry, kKeyspace);
    ASSERT_TRUE(decoded);
    EXPECT_EQ(decoded->at_ms, 1'000'000);
    EXPECT_EQ(decoded->data_key, key);
    EXPECT_LT(entry, deadline_key(kGroup, 1'000'001, Bench::key(0, "")));
    EXPECT_LE(deadlines_from(kGroup, 1'000'000), entry);
    EXPECT_LT(entry, deadlines_from(kGroup, 1'000'001));
}

}  // namespace
}  // namespace asterias::kv
