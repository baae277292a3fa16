// A leader in the roles of a pair of sites (core/standby).
#include "core/standby/group.h"
#include "core/standby/orders.h"
#include "core/store/items.h"
#include "service/replica/leader_test_bench.h"

namespace asterias::replica::standby_test {
namespace {

using standby::Verb;

constexpr uint64_t kOrders = 99;  // their stream

struct Site : Leader {
    explicit Site(size_t cached = 0) : Leader(1, {}, cached) {}

    void give(const standby::Order& order) {
        kv::Command command = standby::command_of(order);
        command.keyspace = kKeyspace;
        const kv::Reply reply = await(post(std::move(command), kOrders)).reply;
        ASSERT_EQ(reply.kind, kv::Reply::Kind::Bulk) << reply.text.view();
    }
    // Stages a copy of all that the other leader has.
    void stage_copy_of(Leader& primary) {
        primary.replica->write_to_engine();
        position = primary.replica->status().raft.applied;
        stream::Slice slice{position};
        for (const Bytes& prefix : kv::flushed_prefixes(kKeyspace, std::nullopt))
            for (auto& [key, value] : content(primary, {prefix, kv::after_prefix(prefix)}))
                slice.rows.push_back({key, value});
        const standby::Cursor cursor{.after = position, .is_copying = true};
        for (standby::Order& order : standby::orders_for(cursor, std::move(slice))) {
            order.batch = ++batches;
            give(order);
        }
    }
    void apply() { give({.verb = Verb::Apply, .batch = batches, .position = position}); }
    void follow(Leader& primary) {
        give({.verb = Verb::Follow});
        stage_copy_of(primary);
        give({.verb = Verb::Hide});
        apply();
    }

    uint64_t batches = 0;
    LogIndex position;
};

TEST(Standby, AClosedGroupServesReadsButNeitherWritesNorExpires) {
    Site b;
    b.run(set("a", "1"));
    b.run(set_for("b", "1", 50));
    b.give({.verb = Verb::Close});
    EXPECT_EQ(b.run(set("a", "2")), kv::Reply::error(standby::kReadOnly));
    b.run_for(milliseconds(500));
    EXPECT_EQ(b.run(get("a")).text.view(), "1");
    EXPECT_EQ(b.run(get("b")), kv::Reply::nil());
    b.run_for(milliseconds(500));
    EXPECT_FALSE(b.engine_lacks("b"));
    b.give({.verb = Verb::Reopen});
    EXPECT_EQ(b.run(set("a", "2")), kv::Reply::ok());
    EXPECT_TRUE(b.turns_until([&b] { return b.engine_lacks("b"); }));
}

TEST(Standby, ReadsWaitBetweenTwoMomentsAlsoAtANewLeader) {
    Site primary, b;
    primary.run(set("a", "1"));
    b.give({.verb = Verb::Follow});
    EXPECT_EQ(b.run(get("a")), kv::Reply::error(standby::kStillCopying));
    b.follow(primary);
    primary.run(set("a", "2"));
    primary.run(set("b", "2"));
    b.stage_copy_of(primary);
    EXPECT_EQ(b.run(get("a")).text.view(), "1");
    b.give({.verb = Verb::Hide});
    b.restart();
    b.chill(1);
    const uint64_t count = b.post(keyless(kv::Op::Count), 2);
    const uint64_t read = b.post(get("a"), 1), without_stream = b.post(get("b"), 0);
    b.run_for(milliseconds(200));
    EXPECT_EQ(b.answered(count) + b.answered(read) + b.answered(without_stream), 0u);
    b.apply();
    EXPECT_EQ(b.await(read).reply.text.view(), "2");
    EXPECT_EQ(b.await(without_stream).reply.text.view(), "2");
    EXPECT_EQ(b.await(count).reply.integer, 2);
}

TEST(Standby, ANewCopyHidesTheCachedElementsOfACollection) {
    Site primary, b(64 * 1024 * 1024);
    primary.run(call("hset", "h", numbers(0, 1000, 2)));
    b.follow(primary);
    EXPECT_EQ(b.run(call("hget", "h", {"7"})).text.view(), "7");
    primary.run(call("hdel", "h", {"7"}));
    b.follow(primary);
    EXPECT_EQ(b.run(call("hget", "h", {"7"})), kv::Reply::nil());
    EXPECT_EQ(b.run(call("hget", "h", {"8"})).text.view(), "8");
}

// The logs of the two sites count by themselves, and each entry here is one that the primary used.
TEST(Standby, NoCollectionOfThePrimaryIsTakenForANewOne) {
    Site primary, b;
    for (int i = 0; i < 12; ++i)
        primary.run(call("hset", "old" + std::to_string(i), numbers(0, 200, 2)));
    b.follow(primary);
    for (int i = 0; i < 12; ++i)
        EXPECT_EQ(b.run(call("hget", "old" + std::to_string(i), {"7"})).text.view(), "7");
    b.give({.verb = Verb::Promote, .position = b.position});
    for (int i = 0; i < 12; ++i)
        EXPECT_EQ(b.run(call("hset", "new" + std::to_string(i), numbers(500, 700, 2))).integer,
                  200);
    for (int i = 0; i < 12; ++i)
        EXPECT_EQ(b.run(call("hgetall", "old" + std::to_string(i))).items.size(), 400u);
}

}  // namespace
}  // namespace asterias::replica::standby_test
