// HyperLogLogs, against plain registers.
#include "facet/hyperloglog/sketch.h"

#include "base/prng.h"
#include "facet/all/calls_test_bench.h"

namespace asterias::kv::hll {
namespace {

class HyperLogLogs : public CallBench {};

TEST(Sketch, FollowsPlainRegistersWhileSparseAndWhenDense) {
    for (const size_t used : {size_t{40}, kRegisters}) {
        Prng prng(used);
        Sketch sketch;
        Registers model{};
        for (int step = 1; step <= 2500; ++step) {
            const Observation seen{kRegisters - 1 - prng.below(used),
                                   static_cast<uint8_t>(1 + prng.below(1 + step / 100))};
            ASSERT_EQ(sketch.raise(seen) == Sketch::Change::Raised, seen.rank > model[seen.index]);
            model[seen.index] = std::max(model[seen.index], seen.rank);
            if (step % 50 != 0) continue;
            Registers found{};
            ASSERT_TRUE(sketch.merge_into(found) && found == model) << step;
        }
        EXPECT_EQ(sketch.is_dense(), used == kRegisters);
        EXPECT_EQ(sketch.raise({0, 51}), Sketch::Change::Raised);
        EXPECT_EQ(sketch.text().size(), kDenseBytes) << "no run holds such a rank";
    }
}

TEST_F(HyperLogLogs, TheCountOfAUnionIsNearTheTruth) {
    for (int key = 0; key < 2; ++key) {
        std::vector<std::string> words = {"PFADD", std::to_string(key)};
        for (int i = 0; i < 20'000; ++i)
            words.push_back("element " + std::to_string(key * 10'000 + i));
        EXPECT_EQ(say(words), "1");
        EXPECT_EQ(say(words), "0");
    }
    const int64_t count = call({"PFCOUNT", "0", "1", "absent"}).integer;
    EXPECT_NEAR(static_cast<double>(count), 30'000, 900);
    EXPECT_EQ(say({"PFMERGE", "0", "1"}), "OK");
    EXPECT_EQ(call({"PFCOUNT", "0"}).integer, count);
    EXPECT_EQ(last_writes(), 0u) << "a count is a read";
}

TEST_F(HyperLogLogs, DamagedValuesAreRefusedAndStayAsTheyAre) {
    Sketch empty;
    empty.forget_count();
    const std::string whole(empty.text()), head = whole.substr(0, kHeadBytes);
    for (const std::string& damaged : {head, head + "\x7F", whole + "\x80", head + "\x7F\xFE\x83",
                                       head + std::string(1'000'000, '\x7F')}) {
        call({"SET", "k", damaged});
        EXPECT_TRUE(say({"PFCOUNT", "k"}).starts_with("(error) INVALIDOBJ"));
        EXPECT_TRUE(say({"PFMERGE", "out", "k"}).starts_with("(error) INVALIDOBJ"));
        EXPECT_TRUE(say({"PFDEBUG", "TODENSE", "k"}).starts_with("(error) INVALIDOBJ"));
        EXPECT_EQ(last_writes(), 0u);
    }
}

TEST(Estimate, ForgedRegistersGiveTheLargestCount) {
    for (const uint8_t rank : {uint8_t{50}, uint8_t{51}, kRankMost}) {
        Registers registers;
        registers.fill(rank);
        EXPECT_EQ(estimate(registers), INT64_MAX);
    }
}

}  // namespace
}  // namespace asterias::kv::hll
