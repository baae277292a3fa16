#include "core/liveness/detector.h"

#include <optional>

#include <gtest/gtest.h>

namespace asterias::liveness {
namespace {

constexpr NodeId kPeer{2};
constexpr Duration kTick = milliseconds(20);

// A node that watches one other, which has sent its beats on time for a while.
class Liveness : public ::testing::Test {
protected:
    void SetUp() override { start({}); }
    void start(Timing timing) {
        detector.emplace(timing, now);
        detector->watch({kPeer});
        EXPECT_EQ(detector->take_verdicts(), (std::vector<Verdict>{{kPeer, true}}));
        beat_for(seconds(3));
        EXPECT_EQ(detector->take_verdicts(), std::vector<Verdict>{{kPeer}});
    }
    void pass(Duration time) {
        for (const Instant end = now + time; now < end;)
            detector->tick(now += kTick);
    }
    void beat_after(Duration gap) {
        pass(gap);
        detector->receive(now, kPeer, beat);
    }
    void beat_for(Duration time) {
        for (const Instant end = now + time; now < end;)
            beat_after(milliseconds(100));
    }
    int64_t timeout_ms() const { return detector->timeout_of(kPeer) / milliseconds(1); }

    Instant now{seconds(1)};
    Beat beat{Incarnation(1)};
    std::optional<Detector> detector;
};

TEST_F(Liveness, APunctualNodeIsSuspectedOnceAfterTheShortestTimeout) {
    pass(milliseconds(240));
    EXPECT_TRUE(detector->take_verdicts().empty());
    pass(seconds(5));
    EXPECT_EQ(detector->take_verdicts(),
              (std::vector<Verdict>{{kPeer, true, milliseconds(260), milliseconds(250)}}));
}

TEST_F(Liveness, DozingDelaysNoVerdictAndIsNoDelay) {
    const auto tick_when_due = [this] {
        now += detector->doze(now + 5 * kTick) ? 5 * kTick : kTick;
        detector->tick(now);
    };
    for (int i = 0; i < 10; ++i) {
        const Instant before = now;
        tick_when_due();
        EXPECT_EQ(now - before, 5 * kTick);
        detector->receive(now, kPeer, beat);
    }
    EXPECT_EQ(detector->take_own_delay(), Duration());
    for (int i = 0; i < 10; ++i)
        tick_when_due();
    EXPECT_EQ(detector->take_verdicts(),
              (std::vector<Verdict>{{kPeer, true, milliseconds(260), milliseconds(250)}}));
}

TEST_F(Liveness, ALateBeatLengthensTheTimeoutUntilItIsForgotten) {
    beat_after(milliseconds(200));
    EXPECT_EQ(timeout_ms(), 500);
    beat_for(kHalfLife);
    EXPECT_EQ(timeout_ms(), 300);
    beat_for(kHalfLife);
    EXPECT_EQ(timeout_ms(), 250);
    EXPECT_TRUE(detector->take_verdicts().empty());
}

TEST_F(Liveness, ADelayThatTheSenderReportsCounts) {
    beat.delay = milliseconds(80);
    beat_after(milliseconds(100));
    EXPECT_EQ(timeout_ms(), 420);
}

TEST_F(Liveness, AWrongSuspicionIsRememberedForLong) {
    beat_after(milliseconds(400));
    EXPECT_EQ(detector->take_verdicts().size(), 2u);
    beat_for(kRegret - seconds(1));
    EXPECT_EQ(timeout_ms(), 600);
    beat_for(seconds(2));
    EXPECT_EQ(timeout_ms(), 250);
}

TEST_F(Liveness, AnOutageTeachesNothing) {
    beat.delay = seconds(2);
    beat_after(seconds(2));
    EXPECT_EQ(detector->take_verdicts().back(), Verdict{kPeer});
    beat.delay = {};
    beat_for(kSettling);
    EXPECT_EQ(timeout_ms(), 250);
}

TEST_F(Liveness, AGapWhileConnectionsReturnAfterAnOutageTeachesNothing) {
    beat_after(seconds(2));
    EXPECT_EQ(detector->take_verdicts().size(), 2u);
    beat_after(milliseconds(400));
    EXPECT_TRUE(detector->take_verdicts().empty());
    beat_for(kSettling);
    EXPECT_EQ(timeout_ms(), 250);
}

TEST_F(Liveness, ANodeThatStoodStillSuspectsNoOtherAndReportsItsDelay) {
    detector->tick(now += milliseconds(520));
    EXPECT_TRUE(detector->take_verdicts().empty());
    EXPECT_EQ(timeout_ms(), 600);
    EXPECT_EQ(detector->take_own_delay(), milliseconds(500));
    EXPECT_EQ(detector->take_own_delay(), Duration());
}

TEST_F(Liveness, AFaultAndANewStartAreReportedOnce) {
    ++beat.faults;
    beat_for(seconds(1));
    EXPECT_EQ(detector->take_verdicts(), std::vector<Verdict>{{kPeer}});
    beat.start = Incarnation(2);
    beat_for(seconds(1));
    EXPECT_EQ(detector->take_verdicts(), std::vector<Verdict>{{kPeer}});
    EXPECT_EQ(timeout_ms(), 600) << "nothing is known of this start yet";
}

TEST_F(Liveness, AFixedTimeoutHolds) {
    start({.timeout_min = seconds(3), .timeout_max = seconds(3), .outage = seconds(5)});
    beat_after(milliseconds(2980));
    EXPECT_TRUE(detector->take_verdicts().empty());
    pass(seconds(3));
    EXPECT_EQ(detector->take_verdicts(),
              (std::vector<Verdict>{{kPeer, true, seconds(3), seconds(3)}}));
}

TEST_F(Liveness, ARemovedNodeIsNotSuspected) {
    detector->watch({});
    pass(seconds(1));
    EXPECT_EQ(detector->take_verdicts(), std::vector<Verdict>{{kPeer}});
}

}  // namespace
}  // namespace asterias::liveness
