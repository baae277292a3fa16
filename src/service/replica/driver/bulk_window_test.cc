#include "service/replica/driver/bulk_window.h"

#include <gtest/gtest.h>

namespace asterias::replica::bulk_window_test {
namespace {

constexpr GroupId kFirst{3}, kSecond{4}, kThird{5};
constexpr size_t kWindow = size_t{1024} * 1024;  // as long as little commits
const Instant kStart = Instant() + seconds(1);

TEST(BulkWindow, GroupsThatWaitTakeTurns) {
    BulkWindow window(8 * kWindow);
    ASSERT_TRUE(window.admits(kFirst, kWindow, kStart));
    window.note(kFirst, kWindow, kStart);
    EXPECT_FALSE(window.admits(kSecond, kWindow, kStart));
    EXPECT_FALSE(window.admits(kThird, kWindow, kStart));
    EXPECT_EQ(window.next(kStart), GroupId());

    window.note(kFirst, 0, kStart);
    EXPECT_FALSE(window.admits(kFirst, kWindow, kStart)) << "the others have waited longer";
    EXPECT_TRUE(window.admits(kSecond, kWindow, kStart));
    EXPECT_EQ(window.next(kStart), kThird);
    window.leave(kThird);
    EXPECT_EQ(window.next(kStart), kFirst);
}

TEST(BulkWindow, AGroupThatCommitsNothingHoldsUpOnlyItself) {
    BulkWindow window(8 * kWindow);
    window.note(kFirst, 3 * kWindow, kStart);
    const Instant later = kStart + BulkWindow::kStuckAfter;
    EXPECT_FALSE(window.admits(kFirst, kWindow, later));
    EXPECT_TRUE(window.admits(kSecond, kWindow, later));

    window.note(kFirst, 2 * kWindow, later);
    EXPECT_FALSE(window.admits(kSecond, kWindow, later)) << "the first group advances again";
}

TEST(BulkWindow, OpensFullyIfTheFollowersAreDistant) {
    BulkWindow window(8 * kWindow);
    Instant now = kStart;
    size_t proposed = 0;
    for (int round = 0; round < 20; ++round) {
        for (proposed = 0; window.admits(kFirst, kWindow, now);)
            window.note(kFirst, proposed += kWindow, now);
        window.note(kFirst, 0, now += milliseconds(200));
    }
    EXPECT_EQ(proposed, 8 * kWindow);
}

TEST(BulkWindow, AGroupWithSmallCommandsDoesNotWait) {
    BulkWindow window(8 * kWindow);
    window.note(kFirst, kWindow, kStart);
    EXPECT_FALSE(window.admits(kSecond, kWindow, kStart));
    EXPECT_TRUE(window.admits(kThird, 100, kStart));
    window.note(kThird, BulkWindow::kSmallBytes, kStart);
    EXPECT_FALSE(window.admits(kThird, 100, kStart)) << "many small commands are a flood, too";
}

}  // namespace
}  // namespace asterias::replica::bulk_window_test
