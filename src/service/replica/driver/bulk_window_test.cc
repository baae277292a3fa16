#include "service/replica/driver/bulk_window.h"

#include <gtest/gtest.h>

namespace asterias::replica::bulk_window_test {
namespace {

constexpr GroupId kFirst{3}, kSecond{4}, kThird{5};
const Instant kStart = Instant() + seconds(1);

TEST(BulkWindow, GroupsThatWaitTakeTurns) {
    BulkWindow window(100);
    ASSERT_TRUE(window.admits(kFirst, kStart));
    window.note(kFirst, 100, kStart);
    EXPECT_FALSE(window.admits(kSecond, kStart));
    EXPECT_FALSE(window.admits(kThird, kStart));
    EXPECT_EQ(window.next(kStart), GroupId());

    window.note(kFirst, 0, kStart);
    EXPECT_FALSE(window.admits(kFirst, kStart)) << "the others have waited longer";
    EXPECT_TRUE(window.admits(kSecond, kStart));
    EXPECT_EQ(window.next(kStart), kThird);
    window.leave(kThird);
    EXPECT_EQ(window.next(kStart), kFirst);
}

TEST(BulkWindow, AGroupThatCommitsNothingHoldsUpOnlyItself) {
    BulkWindow window(100);
    window.note(kFirst, 150, kStart);
    const Instant later = kStart + BulkWindow::kStuckAfter;
    EXPECT_FALSE(window.admits(kFirst, later));
    EXPECT_TRUE(window.admits(kSecond, later));

    window.note(kFirst, 120, later);
    EXPECT_FALSE(window.admits(kSecond, later)) << "the first group advances again";
}

TEST(BulkWindow, ASlowSyncOfOtherGroupsPausesItOnceForEachWindow) {
    BulkWindow window(100);
    window.note(kFirst, 100, kStart);
    window.note(kFirst, 0, kStart);
    window.note_shared_sync(milliseconds(2), kStart);
    EXPECT_TRUE(window.admits(kFirst, kStart)) << "the sync was quick";

    window.note_shared_sync(seconds(5), kStart);
    EXPECT_FALSE(window.admits(kFirst, kStart));
    const Instant later = kStart + BulkWindow::kPauseMax;
    window.note_shared_sync(seconds(5), later);
    EXPECT_TRUE(window.admits(kFirst, later)) << "nothing has committed since the pause";
}

}  // namespace
}  // namespace asterias::replica::bulk_window_test
