#include <gtest/gtest.h>

#include "core/backup/layout.h"
#include "core/backup/progress.h"
#include "core/stream/types.h"

namespace asterias::backup::branches_test {
namespace {

TEST(Branches, OnlyASegmentWhoseStampHasCommittedIsOurs) {
    const stream::Lineage own{{{10, 7}, {20, 5}}};
    EXPECT_FALSE(has_foreign(own, {{1, 5, 10}, {1, 5, 20}, {1, 7, 10}}));
    EXPECT_TRUE(has_foreign(own, {{1, 5, 21}})) << "a cold copy";
    EXPECT_TRUE(has_foreign(own, {{1, 6, 20}})) << "a snapshot of running disks";
    EXPECT_TRUE(has_foreign(own, {{1, 5, 20, 100}, {1, 5, 20, 900}})) << "one with the memory";
}

TEST(Branches, ManyRestartsAreStillOneHistory) {
    uint64_t shift = drawn_shift_after(3, UINT64_MAX);
    const stream::Lineage first{{{shift, 1}}};
    stream::Lineage last = first;
    for (uint64_t number = 2; number < 1000; ++number)
        last.add({shift = drawn_shift_after(shift, 0), number});
    EXPECT_FALSE(last.has(first));
    EXPECT_TRUE(is_one_history(first, last));
    stream::Lineage clone = last;
    clone.add({drawn_shift_after(shift, UINT64_MAX), 1000});
    last.add({shift, 1000});
    EXPECT_FALSE(is_one_history(clone, last));
}

TEST(InexactPeriods, OnlyLongOnesAreRecorded) {
    StoredProgress stored;
    for (int64_t time = 1; time < 50; ++time)
        stored.progress.note_exactness(time, time != 3 && (time < 10 || time >= 30), 5);
    const Progress read = stream::decode<StoredProgress>(stream::encode(stored))->progress;
    ASSERT_EQ(read.later.inexact.size(), 1u);
    EXPECT_EQ(read.later.inexact[0].from_ms, 10);
    EXPECT_EQ(read.later.inexact[0].to_ms, 30);
}

}  // namespace
}  // namespace asterias::backup::branches_test
