#include "facet/all/calls_test_bench.h"

namespace asterias::kv {
namespace {

class Throttle : public CallBench {};

TEST_F(Throttle, ABurstPassesAndThenTheRate) {
    EXPECT_EQ(say({"CL.THROTTLE", "k", "15", "30", "60"}), "[0, 16, 15, -1, 2]");
    EXPECT_EQ(say({"CL.THROTTLE", "k", "15", "30", "60", "15"}), "[0, 16, 0, -1, 32]");
    pass(500);
    EXPECT_EQ(say({"CL.THROTTLE", "k", "15", "30", "60"}), "[1, 16, 0, 2, 32]");
    EXPECT_EQ(last_writes(), 0u);
    pass(1500);
    EXPECT_EQ(say({"CL.THROTTLE", "k", "15", "30", "60"}), "[0, 16, 0, -1, 32]");
    pass(32'000);
    EXPECT_EQ(say({"EXISTS", "k"}), "0");
}

TEST_F(Throttle, NoQuantityOnlyLooksAndTooMuchNeverPasses) {
    EXPECT_EQ(say({"CL.THROTTLE", "k", "4", "1", "1", "0"}), "[0, 5, 5, -1, 0]");
    EXPECT_EQ(say({"CL.THROTTLE", "k", "4", "1", "1", "6"}), "[1, 5, 5, -1, 0]");
    EXPECT_EQ(say({"EXISTS", "k"}), "0");
}

// These answers follow from the arithmetic of redis-cell.
TEST_F(Throttle, PartsOfSecondsAndALoweredLimitAreAnsweredAsByRedisCell) {
    EXPECT_EQ(say({"CL.THROTTLE", "k", "9", "3", "1", "3"}), "[0, 10, 7, -1, 1]");
    EXPECT_EQ(say({"CL.THROTTLE", "k", "9", "3", "1", "7"}), "[0, 10, 0, -1, 4]");
    pass(333);  // less than a millisecond is left to wait
    EXPECT_EQ(say({"CL.THROTTLE", "k", "9", "3", "1"}), "[1, 10, 0, 0, 3]");
    pass(400);
    EXPECT_EQ(say({"CL.THROTTLE", "k", "9", "3", "1", "3"}), "[1, 10, 2, 1, 3]");
    EXPECT_EQ(say({"CL.THROTTLE", "k", "2", "3", "1", "0"}), "[1, 3, 0, 2, 3]");
}

TEST_F(Throttle, NoArgumentOverflows) {
    const std::string most = std::to_string(INT64_MAX);
    for (const auto& burst : {most, std::string("-1")})
        EXPECT_TRUE(say({"CL.THROTTLE", "k", burst, "1", "1"}).starts_with("(error)"));
    for (const auto& count : {most, std::string("0"), std::string("x")})
        EXPECT_TRUE(say({"CL.THROTTLE", "k", "1", count, "1"}).starts_with("(error)"));
    EXPECT_TRUE(say({"CL.THROTTLE", "k", most, "1", most}).starts_with("(error)"));
    EXPECT_EQ(say({"CL.THROTTLE", "k", "0", "1", "1", most}), "[1, 1, 1, -1, 0]");
    call({"SET", "k", most});
    EXPECT_EQ(call({"CL.THROTTLE", "k", "0", "1", "1"}).items[0].integer, 1);
}

}  // namespace
}  // namespace asterias::kv
