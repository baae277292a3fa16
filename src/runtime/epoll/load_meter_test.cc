#include "runtime/epoll/load_meter.h"

#include <gtest/gtest.h>

namespace asterias::runtime::load_meter_test {
namespace {

struct LoadMeterTest : testing::Test {
    void turns(int count, Duration idle, Duration work) {
        for (int i = 0; i < count; ++i) {
            now = now + idle + work;
            meter.record(now, work);
        }
    }
    Instant now = Instant() + seconds(100);
    LoadMeter meter{now};
};

TEST_F(LoadMeterTest, ReportsTheShareOfTheLastSecondsOnly) {
    turns(10, milliseconds(0), milliseconds(10));
    EXPECT_LT(meter.load(now).busy_percent, 10) << "a short burst after the start";
    turns(500, milliseconds(0), milliseconds(10));
    EXPECT_EQ(meter.load(now).busy_percent, 100);
    turns(500, milliseconds(8), milliseconds(2));
    EXPECT_NEAR(meter.load(now).busy_percent, 20, 1);
}

TEST_F(LoadMeterTest, ALongTurnIsReportedAndThenForgotten) {
    turns(1, milliseconds(0), seconds(10));
    turns(10, milliseconds(9), milliseconds(1));
    EXPECT_EQ(meter.load(now).longest_turn, seconds(10));
    EXPECT_EQ(meter.load(now + seconds(3)).longest_turn, Duration()) << "the loop slept since";
    turns(300, milliseconds(9), milliseconds(1));
    EXPECT_EQ(meter.load(now).longest_turn, milliseconds(1));
}

}  // namespace
}  // namespace asterias::runtime::load_meter_test
