// What commands store if they leave the data as it was.
#include "base/prng.h"
#include "facet/all/calls_test_bench.h"

namespace asterias::kv {
namespace {

// The parameter is the number of elements in each collection.
class Unchanged : public CallBench, public testing::WithParamInterface<int> {
protected:
    using Line = std::vector<std::string>;

    void SetUp() override {
        for (int i = 0; i < GetParam(); ++i) {
            const std::string n = std::to_string(i);
            for (const Line& line : std::vector<Line>{{"SADD", "set", n},
                                                      {"HSET", "hash", n, n},
                                                      {"HSET", "timed", n, n},
                                                      {"ZADD", "zset", n, n},
                                                      {"GEOADD", "places", "1", "2", n},
                                                      {"PFADD", "sketch", n},
                                                      {"XADD", "stream", "*", n, n},
                                                      {"RPUSH", "list", i == 2 ? long_ : n}})
                ASSERT_NE(call(line).kind, Reply::Kind::Error) << line[0];
        }
        call({"HPEXPIREAT", "timed", "9000", "FIELDS", "1", "2"});
        call({"SET", "text", std::string(100 * GetParam(), '1')});
    }
    void expect_writes(const Line& line, size_t writes) {
        const std::string version = say({"WATCH", line[1]});
        EXPECT_NE(call(line).kind, Reply::Kind::Error) << line[0];
        EXPECT_EQ(last_writes(), writes) << line[0] << " " << line[1];
        EXPECT_EQ(say({"WATCH", line[1]}) != version, writes > 0) << line[0];
    }

    const std::string long_ = std::string(1100, 'v');
};

TEST_P(Unchanged, NothingIsStoredIfRedisSeesNoChange) {
    for (const Line& line : std::vector<Line>{{"SADD", "set", "1", "2"},
                                              {"SREM", "set", "x"},
                                              {"SMOVE", "set", "set", "1"},
                                              {"SPOP", "set", "0"},
                                              {"HSETNX", "hash", "1", "x"},
                                              {"HDEL", "hash", "x"},
                                              {"HPERSIST", "timed", "FIELDS", "1", "1"},
                                              {"ZADD", "zset", "1", "1"},
                                              {"ZINCRBY", "zset", "0", "1"},
                                              {"ZREM", "zset", "x"},
                                              {"ZREMRANGEBYSCORE", "zset", "-2", "-1"},
                                              {"GEOADD", "places", "1", "2", "1"},
                                              {"PFADD", "sketch", "1"},
                                              {"XDEL", "stream", "1-1"},
                                              {"XTRIM", "stream", "MAXLEN", "1000"},
                                              {"LREM", "list", "0", "x"},
                                              {"SETBIT", "text", "0", "0"},
                                              {"BITFIELD", "text", "SET", "u8", "0", "49"}})
        expect_writes(line, 0);
}

// WATCH, notifications and tracking follow from the write of that record.
TEST_P(Unchanged, OnlyTheRecordOfTheKeyIsStoredIfRedisSeesAChange) {
    for (const Line& line : std::vector<Line>{{"HSET", "hash", "1", "1", "2", "2"},
                                              {"HINCRBY", "hash", "1", "0"},
                                              {"HSET", "timed", "1", "1"},
                                              {"HINCRBY", "timed", "2", "0"},
                                              {"HPEXPIREAT", "timed", "9000", "FIELDS", "1", "2"},
                                              {"LSET", "list", "1", "1"},
                                              {"LSET", "list", "2", long_}})
        expect_writes(line, 1);
}

TEST_P(Unchanged, AValueThatReturnsIsStored) {
    Prng prng(GetParam());
    const Line values{"", "1", long_, std::string(long_.size(), 'w')};
    for (int step = 0; step < 500; ++step) {
        const std::string n = std::to_string(prng.below(3));
        const std::string &first = values[prng.below(4)], &last = values[prng.below(4)];
        if (prng.chance(0.5)) call({"HPEXPIRE", "timed", "5", "FIELDS", "1", n});
        pass(static_cast<int64_t>(prng.below(8)));
        transaction({{"HSET", "timed", n, first, n, last},
                     {"LSET", "list", n, first},
                     {"LSET", "list", n, last},
                     {prng.chance(0.5) ? "SREM" : "SADD", "set", n},
                     {"SADD", "set", n, n}});
        pass(10);
        ASSERT_EQ(say({"HGET", "timed", n}), last);
        ASSERT_EQ(say({"LINDEX", "list", n}), last);
        ASSERT_EQ(say({"SISMEMBER", "set", n}), "1");
        ASSERT_EQ(call({"SCARD", "set"}).integer, GetParam());
        ASSERT_EQ(call({"HLEN", "timed"}).integer, GetParam());
    }
}

INSTANTIATE_TEST_SUITE_P(SmallAndSpread, Unchanged, testing::Values(3, 300));

}  // namespace
}  // namespace asterias::kv
