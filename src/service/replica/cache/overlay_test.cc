// The overlay and its views against a map, while the engine lags behind and the cache evicts.
#include "service/replica/cache/overlay.h"

#include "service/replica/leader/views.h"
#include "service/replica/leader_test_bench.h"

namespace asterias::replica::overlay_test {
namespace {

using State = std::map<Bytes, Bytes>;

class Subject {
public:
    Subject(uint64_t seed, size_t cache_bytes) : prng(seed), memory(cache_bytes, registry_) {}

    // What a command might write: a record, and some elements or a range of them.
    void write() {
        std::vector<kv::Write> writes{{record_key(), value()}};
        if (prng.chance(0.002)) {
            const Bytes all = kv::data_prefix(kKeyspace);
            writes.insert(writes.begin(), {all, {}, kv::after_prefix(all)});
        }
        if (const auto [from, to] = range(); prng.chance(0.01) && from < to)
            writes.push_back({from, {}, to});
        State elements;
        for (uint64_t n = prng.below(prng.chance(0.03) ? 300 : 4); n > 0; --n)
            elements[element_key()] = value();
        for (const auto& [key, record] : elements)
            writes.push_back({key, record});
        index_ = index_.next();
        overlay.put(writes, index_);
        for (const auto& [key, record, until] : writes) {
            if (!until.empty()) {
                model.erase(model.lower_bound(key), model.lower_bound(until));
                unwritten_.del_range(key, until);
            } else if (record.empty()) {
                model.erase(key);
                unwritten_.del(key);
            } else {
                model[key] = record;
                unwritten_.put(key, record);
            }
        }
        overlay.trim();
    }
    void write_to_engine() {
        ASSERT_TRUE(engine->write(std::exchange(unwritten_, {})).has_value());
        overlay.written(index_);
    }
    void compare(kv::View& view, const State& state) {
        kv::MapView wanted(state);
        for (const Bytes& key : {record_key(), element_key()})
            ASSERT_EQ(view.get(key), wanted.get(key));
        const auto [from, to] = range();
        const size_t limit = 1 + prng.below(prng.chance(0.2) ? 600 : 10);
        const auto direction = prng.chance(0.5) ? kv::Direction::Up : kv::Direction::Down;
        ASSERT_EQ(view.range(from, to, limit, direction), wanted.range(from, to, limit, direction));
    }

    Prng prng;
    State model;
    const Bytes prefix = kv::element_prefix(kv::Space::Elements, kv::data_key(kKeyspace, 0, ""),
                                            kv::collection_id(kGroup, kv::Revision(1), 0).view());

private:
    Bytes record_key() { return kv::data_key(kKeyspace, 0, std::to_string(prng.below(200))); }
    Bytes element_key() { return kv::element_key(prefix, std::to_string(prng.below(1500))); }
    std::pair<Bytes, Bytes> range() {
        return {prng.chance(0.2) ? prefix : element_key(),
                prng.chance(0.2) ? kv::after_prefix(prefix) : element_key()};
    }
    Bytes value() {
        if (prng.chance(0.35)) return {};
        const size_t bytes = prng.below(prng.chance(0.03) ? 3000 : 30);
        return Bytes::copy(std::to_string(prng.next()) + std::string(bytes, 'v'));
    }

    Registry registry_;
    engine::MemImage image_;
    port::EngineBatch unwritten_;
    LogIndex index_;

public:
    std::unique_ptr<port::Engine> engine = engine::open_mem(image_, {}).value();
    OverlayMemory memory;
    Overlay overlay{memory, kKeyspace};
};

TEST(Overlay, ShowsTheNewestStateWhateverIsCached) {
    for (uint64_t seed = 0; seed < 12; ++seed) {
        constexpr size_t kCacheBytes[] = {0, 20'000, 70'000, 10'000'000};
        Subject s(seed, kCacheBytes[seed % 4]);
        Overlay::Frozen frozen = s.overlay.freeze_all({}, false);
        auto snapshot = s.engine->snapshot();
        State then;
        for (int step = 0; step < 2500 && !testing::Test::HasFailure(); ++step) {
            s.write();
            if (s.prng.chance(0.1)) s.write_to_engine();
            LiveView live(s.overlay, *s.engine);
            if (s.prng.chance(0.3)) s.compare(live, s.model);
            FrozenView old(frozen, *snapshot);
            s.compare(old, then);
            if (!s.prng.chance(0.05)) continue;
            s.overlay.adopt(frozen);
            frozen = s.overlay.freeze_all({s.prefix}, s.prng.chance(0.5));
            if (s.prng.chance(0.5)) s.overlay.lend_records(frozen);
            snapshot = s.engine->snapshot();
            then = s.model;
        }
        frozen = {};
        s.write_to_engine();
        for (int i = 0; i < 100; ++i)
            s.memory.tick();
        EXPECT_LE(s.memory.bytes(), kCacheBytes[seed % 4]) << seed;
        s.overlay.clear();
        s.memory.tick();
        EXPECT_EQ(s.memory.bytes(), 0u) << seed;
    }
}

TEST(RecordTable, KeepsWhatIsUsedOrUnwrittenWhileItGrowsAndShrinks) {
    constexpr uint64_t kKeys = 60'000;
    RecordTable table;
    const auto index_of = [](uint64_t i) { return LogIndex(i % 1000 == 1 ? 9 : 1); };
    for (uint64_t i = 0; i < kKeys; ++i)
        table.put(std::to_string(i), std::to_string(2 * i), index_of(i));
    const size_t full = table.bytes();
    size_t steps = SIZE_MAX;
    ASSERT_TRUE(table.evict(LogIndex(5), true, steps));
    for (uint64_t i = 0; i < kKeys; i += 1000)
        ASSERT_TRUE(table.find(std::to_string(i)));
    ASSERT_TRUE(table.evict(LogIndex(5), true, steps));
    EXPECT_LT(table.bytes(), full / 50);
    for (uint64_t i = 0; i < kKeys; ++i) {
        const auto known = table.find(std::to_string(i));
        ASSERT_EQ(known.has_value(), i % 1000 <= 1) << i;
        if (known) ASSERT_EQ(known->value.str(), std::to_string(2 * i));
    }
}

TEST(RecordTable, AWriteDoesNotChangeWhatWasRead) {
    RecordTable table;
    table.put("key", "one", LogIndex(1));
    table.put("key", "two", LogIndex(2));
    const Known read = table.find("key").value();
    table.put("key", "six", LogIndex(3));
    EXPECT_EQ(read.value.view(), "two");
    EXPECT_EQ(read.index, LogIndex(2));
    EXPECT_EQ(table.find("key").value().value.view(), "six");
}

TEST(RecordTable, ALoanStaysAsItWasWhileItsTableGrowsEvictsAndEnds) {
    constexpr uint64_t kKeys = 30'000;
    Prng prng(1);
    RecordTable table;
    std::vector<std::string> values(kKeys);
    std::vector<std::pair<RecordTable::Loan, std::vector<std::string>>> loans;
    size_t steps = SIZE_MAX;
    for (uint64_t i = 0; i < kKeys; ++i) {
        const size_t bytes = table.bytes();
        for (const uint64_t key : {prng.below(i + 1), i})
            table.put(std::to_string(key), values[key] = std::to_string(i), LogIndex(1));
        const bool has_doubled = table.bytes() > bytes + 100'000;  // it may be divided next
        if (has_doubled || i == kKeys - 300 || prng.chance(0.0002))
            loans.emplace_back(table.lend(), values);
    }
    for (uint64_t key = 0; key < kKeys; ++key)
        ASSERT_EQ(table.find(std::to_string(key)).value().value.view(), values[key]);
    ASSERT_TRUE(table.evict(LogIndex(1), false, steps));
    ASSERT_TRUE(table.dismantle(steps));
    EXPECT_EQ(table.bytes(), 0u);
    for (const auto& [loan, then] : loans)
        for (uint64_t key = 0; key < kKeys; ++key)
            ASSERT_EQ(loan.find(std::to_string(key)).value_or(Known()).value.view(), then[key]);
}

TEST(Overlay, LentRecordsAreNotReadFromTheEngine) {
    Subject s(1, 1'000'000);
    const kv::Write write{kv::data_key(kKeyspace, 3, "key"), Bytes::literal("value")};
    s.overlay.put({&write, 1}, LogIndex(1));
    s.overlay.written(LogIndex(1));
    Overlay::Frozen frozen = s.overlay.freeze_all({}, true);
    s.overlay.lend_records(frozen);
    const auto empty_engine = s.engine->snapshot();
    FrozenView view(frozen, *empty_engine);
    EXPECT_EQ(view.get(write.key), write.record);
    EXPECT_EQ(view.get(kv::data_key(kKeyspace, 0, "key")), std::nullopt);
}

// The engine would have to step over every score that the member ever had.
TEST(Overlay, ABusyCollectionIsNotReadFromTheEngine) {
    Leader leader(3, {}, 1024 * 1024);
    leader.run(call("zadd", "z", numbers(0, 500, 2)));
    leader.restart();
    const auto round = [&] {
        for (int i = 0; i < 300; ++i) {
            leader.post(call("zincrby", "z", {"1", "499"}));
            ASSERT_EQ(leader.run(call("zrevrange", "z", {"0", "9"})).items.size(), 10u);
        }
    };
    leader.chill(1);  // the cache also learns what another thread has read
    round();
    const uint64_t elsewhere = leader.counted("asterias_group_background_commands_total");
    EXPECT_GT(elsewhere, 0u);
    leader.chill(0);
    const size_t looks = leader.engine->looks;
    round();
    EXPECT_EQ(leader.engine->looks, looks);
}

TEST(Overlay, ANewLeaderDoesNotAskTheEngineAboutTheMovingEndsOfAQueue) {
    Leader leader(3, {}, 1024 * 1024);
    leader.run(call("rpush", "q", numbers(0, 200)));
    leader.restart();
    size_t looks = 0;
    for (uint64_t i = 0; i < 600; ++i) {
        if (i == 300) looks = leader.engine->looks;
        leader.post(call("rpush", "q", numbers(200 + i, 201 + i)));
        ASSERT_EQ(leader.run(call("lpop", "q")).text.str(), std::to_string(i));
        ASSERT_EQ(leader.run(call("lindex", "q", {"-1"})).text.str(), std::to_string(200 + i));
    }
    EXPECT_EQ(leader.engine->looks, looks);
}

}  // namespace
}  // namespace asterias::replica::overlay_test
