// Collections whose elements are records of their own, at a leader: what it proposed and the engine
// does not have yet, what it has to read from files, and what becomes of them when their key goes.
#include "service/replica/cleanup/garbage_collector.h"
#include "service/replica/snapshot/snapshot_test_bench.h"

namespace asterias::replica::collections_test {
namespace {

constexpr int64_t kHDel = 1, kHGet = 3, kHGetAll = 4, kHLen = 8, kHSet = 13, kHSetEx = 27;
constexpr int64_t kSAdd = 90, kSortRo = 201;

class Collections : public testing::Test {
protected:
    kv::Reply write(kv::Command command) {
        return b.ask(++ticket, ++sequence, std::move(command)).reply;
    }
    kv::Reply read(kv::Command command) { return b.ask(++ticket, 0, std::move(command)).reply; }
    // Fields from `first` on, with their number as value.
    void fill(std::string_view key, int first, int count) {
        std::vector<std::string> arguments;
        for (int i = first; i < first + count; ++i)
            arguments.insert(arguments.end(), {"f" + std::to_string(i), std::to_string(i)});
        ASSERT_EQ(write(call(kHSet, key, arguments)), kv::Reply::number(count));
    }
    size_t elements() { return count_under(b, kv::elements_of(kKeyspace)); }

    Elected b{3};
    uint64_t ticket = 0, sequence = 0;
};

TEST_F(Collections, AreReadWhereverTheirElementsAre) {
    fill("h", 0, 300);
    EXPECT_EQ(read(call(kHGet, "h", {"f7"})), kv::Reply::bulk(Bytes::literal("7")));
    b.run_for(milliseconds(100));  // the engine has them now
    ASSERT_EQ(write(call(kHDel, "h", {"f7"})), kv::Reply::number(1));
    EXPECT_EQ(read(call(kHGet, "h", {"f7"})), kv::Reply::nil());
    EXPECT_EQ(read(call(kHGet, "h", {"f8"})), kv::Reply::bulk(Bytes::literal("8")));
    EXPECT_EQ(read(call(kHGetAll, "h", {})).items.size(), 598u);
}

// Nothing is in memory: each command is evaluated on another thread, in order, and sees those
// before it.
TEST_F(Collections, AreReadFromFilesInOrder) {
    fill("h", 0, 300);
    b.run_for(seconds(1));
    b.chill(1);
    b.submit(++ticket, ++sequence, call(kHSet, "h", {"new", "1"}));
    const uint64_t all = ++ticket;
    b.submit(all, 0, call(kHGetAll, "h", {}));
    b.submit(++ticket, ++sequence, call(kHDel, "h", {"f1", "f2"}));
    const uint64_t length = ++ticket;
    b.submit(length, 0, call(kHLen, "h", {}));
    EXPECT_EQ(b.await(all).reply.items.size(), 602u);
    EXPECT_EQ(b.await(length).reply, kv::Reply::number(299));
}

TEST_F(Collections, AReadOfManyElementsHoldsUpNobody) {
    for (int i = 0; i < 40; ++i)
        fill("h", 500 * i, 500);
    b.run_for(seconds(1));
    const uint64_t all = ++ticket, other = ++ticket;
    b.submit(all, 0, call(kHGetAll, "h", {}));
    b.ask(other, 0, get("nosuch"));
    EXPECT_EQ(b.answered(all), 0u);
    EXPECT_EQ(b.await(all).reply.items.size(), 40'000u);
}

TEST_F(Collections, ALostLeaderAnswersItsLongReads) {
    fill("h", 0, 300);
    b.run_for(seconds(1));
    b.chill(1);
    b.submit(++ticket, 0, call(kHGetAll, "h", {}));
    b.turn();
    b.depose();
    EXPECT_EQ(b.await(ticket).kind, Answer::Kind::Lost);
    b.run_for(seconds(1));
    EXPECT_EQ(b.answered(ticket), 1u);
}

TEST_F(Collections, GiveTheirSpaceBack) {
    fill("a", 0, 3000);
    fill("b", 0, 300);
    b.run_for(seconds(1));
    EXPECT_EQ(elements(), 3302u);
    ASSERT_EQ(write(on_key(kv::Op::Del, "a")), kv::Reply::number(1));
    b.run_for(seconds(1));
    EXPECT_EQ(elements(), 301u);
    kv::Command brief = on_key(kv::Op::ExpireAt, "b", 500);
    brief.flags = kv::flag::kRelative;
    ASSERT_EQ(write(brief), kv::Reply::number(1));
    b.run_for(seconds(2));
    EXPECT_EQ(elements(), 0u);
    EXPECT_EQ(count_under(b, kv::group_prefix(kv::Space::Garbage, kGroup)), 0u);
}

TEST_F(Collections, FieldsExpireAlthoughNoClientReadsThem) {
    fill("h", 0, 200);
    std::vector<std::string> arguments{"PX", "500", "FIELDS", "3000"};
    for (int i = 0; i < 3000; ++i)
        arguments.insert(arguments.end(), {std::to_string(i), "v"});
    ASSERT_EQ(write(call(kHSetEx, "h", arguments)), kv::Reply::number(1));
    b.run_for(milliseconds(100));
    EXPECT_EQ(elements(), 3201u);
    b.chill(1);
    b.run_for(seconds(3));
    EXPECT_EQ(elements(), 201u);
}

TEST_F(Collections, SortSeesProposedKeysFromAnotherThread) {
    write(call(kSAdd, "ids", {"1", "2"}));
    write(set("name1", "old"));
    write(set("name2", "old"));
    b.run_for(seconds(1));
    b.chill(1);
    b.submit(++ticket, ++sequence, set("name2", "new"));
    const kv::Reply names = read(call(kSortRo, "ids", {"GET", "name*"}));
    ASSERT_EQ(names.items.size(), 2u);
    EXPECT_EQ(names.items[0].text.str() + names.items[1].text.str(), "oldnew");
}

TEST_F(Collections, PiecesUnderAPlainSetDoNotPileUp) {
    for (int i = 0; i < 40; ++i) {
        write(set("k", std::string(1024 * 1024, 'v')));
        write(set("k", "short"));
        b.run_for(milliseconds(30));
    }
    EXPECT_LT(elements(), 10u * 65);
}

TEST_F(Collections, ElementsThatMoveInBeforeTheirKeyAreKept) {
    const Bytes key = kv::data_key(KeyspaceId(9), 0, "cart:1");
    const Bytes id = kv::collection_id(GroupId(10), kv::Revision(7), 0);
    const kv::Write root{kv::element_prefix(kv::Space::Elements, key, id.view()), kv::root_of(key)};
    using enum catalogue::Order::What;
    const kv::Reply begun = write(catalogue::command_of({Attempt, 2, "cart", {}}, kKeyspace));
    const auto attempt = static_cast<uint64_t>(begun.items.at(0).integer);
    const catalogue::Order order{Fill, 2, "cart", {root}, attempt};
    ASSERT_EQ(write(catalogue::command_of(order, kKeyspace)), kv::Reply::ok());
    b.run_for(seconds(70));
    EXPECT_EQ(elements(), 1u);
}

port::Task<bool> done(port::Task<> task) {
    co_await std::move(task);
    co_return true;
}

port::Task<> wait_for(port::Shard& shard, Duration time) { co_await port::sleep(shard, time); }

// A plain SET reads nothing, so it leaves the elements of a collection behind, and no garbage
// record names them. The next walk finds them.
TEST(GarbageWalk, FindsElementsWithoutTheirKey) {
    sim::TinyShard shard(1);
    engine::MemImage image;
    auto engine = engine::open_mem(image, {}).value();
    port::EngineBatch batch;
    for (const std::string name : {"a", "b"}) {
        const Bytes key = kv::data_key(kKeyspace, 0, name);
        const Bytes id = kv::collection_id(kGroup, kv::Revision(7), name == "a");
        const Bytes prefix = kv::element_prefix(kv::Space::Elements, key, id.view());
        batch.put(prefix, kv::root_of(key));
        for (int i = 0; i < 2000; ++i)
            batch.put(kv::element_key(prefix, "element" + std::to_string(i)), kv::kPresent);
        kv::Record record;
        if (name == "b") {
            record.type = kv::Type::Hash;
            record.value = Bytes::copy('\1' + id.str() + '\5');
        }
        batch.put(key, kv::encode(record));
        // A deleted key with a flipped bit in its ID would leave this garbage record.
        if (name == "b") batch.put(kv::garbage_key(kGroup, key, id.view()), kv::kPresent);
    }
    ASSERT_TRUE(engine->write(batch).has_value());
    const auto elements = [&] {
        const Bytes prefix = kv::elements_of(kKeyspace);
        return engine->snapshot()->scan(prefix.view(), kv::after_prefix(prefix).view(), {})->size();
    };
    port::Scope scope(shard);
    GarbageCollector collector(shard, *engine, kGroup, kKeyspace);
    const auto damaged = [](const Error& error) { ADD_FAILURE() << error.describe(); };
    ASSERT_TRUE(collector.is_due(shard.now()));
    sim::run(shard, done(collector.run(scope, damaged)));
    EXPECT_EQ(elements(), 4002u);
    EXPECT_FALSE(collector.is_due(shard.now() + seconds(30)));
    sim::run(shard, done(wait_for(shard, seconds(61))));
    ASSERT_TRUE(collector.is_due(shard.now()));
    sim::run(shard, done(collector.run(scope, damaged)));
    EXPECT_EQ(elements(), 2001u);
}

}  // namespace
}  // namespace asterias::replica::collections_test
