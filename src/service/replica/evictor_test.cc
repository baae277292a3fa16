// Keyspaces with a maximum size, and clusters that may go back to an earlier version.
#include "service/replica/evictor.h"

#include "service/replica/replica_test_bench.h"

namespace asterias::replica {
namespace {

constexpr uint64_t kValueBytes = 100;

// In another order than that of the names.
std::string name(uint64_t i) { return std::to_string(i * 7919 % 10'007) + "key"; }

class Cache {
public:
    explicit Cache(const catalogue::Settings& settings) : bench(1) {
        bench.chosen = settings;
        bench.elect();
    }
    kv::Reply write(kv::Command command) {
        const uint64_t ticket = ++tickets_;
        bench.submit(ticket, ticket, std::move(command));
        return bench.await(ticket).reply;
    }
    void fill(uint64_t from, uint64_t to) {
        for (uint64_t i = from; i < to; ++i)
            ASSERT_EQ(write(set(name(i), std::string(kValueBytes, 'v'))), kv::Reply::ok());
    }
    uint64_t keys() {
        kv::Command count;
        count.op = kv::Op::Count;
        count.keyspace = kKeyspace;
        const uint64_t ticket = 2'000'000 + ++tickets_;
        bench.submit(ticket, 0, count, 1'000'000);
        return static_cast<uint64_t>(bench.await(ticket).reply.integer);
    }
    bool has(uint64_t i) { return bench.read(name(i)).kind == kv::Reply::Kind::Bulk; }

    Bench bench;

private:
    uint64_t tickets_ = 0;
};

TEST(Evictor, KeepsTheKeysThatWereWrittenLast) {
    constexpr uint64_t kKeys = 3000, kRecordBytes = kValueBytes + 19 + 7;
    Cache cache({1000 * kRecordBytes, true});
    cache.fill(0, kKeys);
    cache.bench.run_for(seconds(1));
    const uint64_t left = cache.keys();
    EXPECT_GT(left, 900u);
    EXPECT_LE(left, 1010u);
    for (uint64_t i = kKeys - 850; i < kKeys; ++i)
        EXPECT_TRUE(cache.has(i)) << i << " of " << kKeys;
    EXPECT_FALSE(cache.has(0));
}

TEST(Evictor, RefusesAValueThatIsLargerThanTheWholeCache) {
    Cache cache({100'000, true});
    cache.fill(0, 10);
    cache.bench.run_for(seconds(1));
    EXPECT_TRUE(
        cache.write(set("large", std::string(200'000, 'v'))).text.view().starts_with("OOM"));
    cache.bench.run_for(seconds(1));
    EXPECT_EQ(cache.keys(), 10u);
}

TEST(Evictor, HoldsBackWritersUntilTheNextPassButNotForEver) {
    constexpr uint64_t kLimit = 100'000'000;
    Evictor evictor;
    Survey survey{kGroup, kKeyspace, {kLimit, true}, Prng(1)};
    survey.bytes = kLimit;
    evictor.begin(survey.settings, Instant());
    evictor.take(survey, [](const Bytes&) { return false; });
    evictor.end(Instant());
    evictor.proposed(kLimit / 25);
    EXPECT_FALSE(evictor.holds_back(Instant()));
    evictor.proposed(kLimit / 25);
    EXPECT_TRUE(evictor.holds_back(Instant()));
    EXPECT_TRUE(evictor.is_due(survey.settings, Instant()));
    EXPECT_FALSE(evictor.holds_back(Instant() + seconds(2)));
}

TEST(Evictor, WithoutEvictionAFullKeyspaceTakesDeletionsOnly) {
    Cache cache({50 * 1024, false});
    kv::Reply reply = kv::Reply::ok();
    uint64_t written = 0;
    while (reply == kv::Reply::ok() && written < 5000)
        reply = cache.write(set(name(written++), std::string(kValueBytes, 'v')));
    ASSERT_EQ(reply.kind, kv::Reply::Kind::Error);
    EXPECT_TRUE(reply.text.view().starts_with("OOM ")) << reply.text.view();
    EXPECT_LT(written, 1000u);
    EXPECT_TRUE(cache.bench.replica->status().over_quota);
    for (uint64_t i = 0; i + 1 < written; ++i)
        EXPECT_EQ(cache.write(on_key(kv::Op::Del, name(i))), kv::Reply::number(1));
    cache.bench.run_for(seconds(1));
    EXPECT_EQ(cache.write(set("again", "v")), kv::Reply::ok());
}

TEST(Evictor, CountsTheElementsOfACollection) {
    Cache cache({});
    constexpr int64_t kSAdd = 90;
    kv::Command add = on_key(kv::Op::Call, "large", kSAdd);
    for (int i = 0; i < 2000; ++i)
        add.values.push_back(Bytes::copy("a member with some bytes " + std::to_string(1000 + i)));
    ASSERT_EQ(cache.write(add), kv::Reply::number(2000));
    cache.bench.run_for(milliseconds(100));
    Survey survey{kGroup, kKeyspace, {1, false}, Prng(1)};
    survey.look(*cache.bench.engine->snapshot());
    EXPECT_FALSE(survey.error.has_value());
    EXPECT_NEAR(static_cast<double>(survey.bytes), 2000 * 36, 2000 * 4);
}

TEST(Evictor, SparesAKeyThatIsWrittenWhileItIsLookedAt) {
    Evictor evictor;
    evictor.begin({1, true}, Instant());
    Survey survey{kGroup, kKeyspace, {1, true}, Prng(1)};
    const Bytes a = kv::data_key(kKeyspace, 0, "a"), b = kv::data_key(kKeyspace, 0, "b");
    const Bytes c = kv::data_key(kKeyspace, 0, "c");
    survey.old = {a, b, c};
    const auto keys = evictor.take(survey, [&](const Bytes& key) { return key == c; });
    EXPECT_EQ(keys, (std::vector{a, b}));
    evictor.touch(a);
    const Bytes record = kv::encode({kv::Type::String, HybridTime(5), kv::Revision(1), 0, a});
    evictor.judge(kGroup, keys, {record, record}, HybridTime(5));
    evictor.end(Instant());
    ASSERT_NE(evictor.front(), nullptr);
    EXPECT_EQ(evictor.front()->first, b);
    evictor.pop();
    EXPECT_EQ(evictor.front(), nullptr);
}

TEST(Level, AnUpgradedClusterStoresOnlyStringsUntilTheNewFormatsAreReleased) {
    constexpr int64_t kHSet = 13;
    kv::Command hash = on_key(kv::Op::Call, "hash", kHSet);
    hash.values = {Bytes::literal("field"), Bytes::literal("value")};
    Cache cache({});
    cache.bench.allowed = kv::Level::Strings;
    EXPECT_EQ(cache.write(hash), kv::Reply::error(kv::kNotReleased));
    EXPECT_EQ(cache.write(set("string", "v")), kv::Reply::ok());
    EXPECT_EQ(cache.write(on_key(kv::Op::Del, "hash")), kv::Reply::number(0));
    hash.number = 4;  // HGETALL: the first release could not read its reply in the log
    EXPECT_EQ(cache.write(hash), kv::Reply::error(kv::kNotReleased));
    hash.number = kHSet;
    cache.bench.allowed = kv::Level::Collections;
    EXPECT_EQ(cache.write(hash), kv::Reply::number(1));
}

}  // namespace
}  // namespace asterias::replica
