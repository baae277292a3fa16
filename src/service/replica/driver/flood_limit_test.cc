#include <deque>

#include <gtest/gtest.h>

#include "service/replica/driver/bulk_window.h"

namespace asterias::replica::flood_limit_test {
namespace {

constexpr Duration kStep = milliseconds(1);
constexpr size_t kMib = size_t{1024} * 1024, kEntryBytes = kMib / 4, kWindowEntries = 32;

// Writers of a shard whose disk commits one entry after another.
struct Writers {
    FloodLimit limit;
    Instant now = Instant() + seconds(1);
    Duration commit_time = milliseconds(4);  // 62.5 MiB/s
    Duration pause{};                        // between two entries of the writers
    bool has_copy = false;

    // Returns the committed MiB per second.
    double run(Duration length) {
        size_t committed = 0;
        for (const Instant end = now + length; now < end; now += kStep) {
            if (has_copy) limit.note_copy(now);
            for (; !commits_.empty() && commits_.front() <= now; committed += kEntryBytes) {
                commits_.pop_front();
                limit.note(0, kEntryBytes, commits_.size() * kEntryBytes, now);
            }
            if (now < next_ || commits_.size() == kWindowEntries || !limit.admits(now)) continue;
            next_ = now + pause;
            commits_.push_back((commits_.empty() ? now : commits_.back()) + commit_time);
            limit.note(kEntryBytes, 0, commits_.size() * kEntryBytes, now);
        }
        return static_cast<double>(committed) / kMib / static_cast<double>(length / seconds(1));
    }

private:
    std::deque<Instant> commits_;
    Instant next_;
};

TEST(FloodLimit, AFloodHasHalfItsRateForAsLongAsACopyLasts) {
    Writers writers;
    EXPECT_NEAR(writers.run(seconds(10)), 62.5, 1);
    writers.has_copy = true;
    writers.run(seconds(1));
    EXPECT_NEAR(writers.run(seconds(600)), 31.25, 1);
    writers.has_copy = false;
    writers.run(FloodLimit::kHold);
    EXPECT_NEAR(writers.run(seconds(10)), 62.5, 1);
}

TEST(FloodLimit, WritersThatLeaveTheDiskRoomKeepTheirRate) {
    Writers writers;
    writers.pause = milliseconds(5);
    writers.run(seconds(10));
    writers.has_copy = true;
    EXPECT_NEAR(writers.run(seconds(10)), 50, 1);
}

TEST(FloodLimit, AFloodThatHasEndedLimitsNoLaterWriter) {
    Writers writers;
    writers.run(seconds(10));
    writers.pause = seconds(3600);
    writers.run(seconds(1));
    writers.now += writers.pause;
    writers.pause = milliseconds(5);
    writers.has_copy = true;
    EXPECT_NEAR(writers.run(seconds(10)), 50, 1);
}

TEST(FloodLimit, AFloodThatBeginsDuringACopyIsHalvedToo) {
    Writers writers;
    writers.has_copy = true;
    writers.run(seconds(3));
    EXPECT_NEAR(writers.run(seconds(10)), 31.25, 1);
}

TEST(FloodLimit, ASlowDiskIsNotLimitedBelowTheLeastRate) {
    Writers writers;
    writers.commit_time = milliseconds(25);
    writers.run(seconds(10));
    writers.has_copy = true;
    writers.run(seconds(5));
    EXPECT_NEAR(writers.run(seconds(10)), FloodLimit::kRateLeast / kMib, 0.2);
}

}  // namespace
}  // namespace asterias::replica::flood_limit_test
