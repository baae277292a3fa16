#include <gtest/gtest.h>

#include "service/replica/driver/bulk_window.h"

namespace asterias::replica::neighbours_test {
namespace {

TEST(Neighbours, AreOtherKeyspacesThatHaveWrittenLately) {
    constexpr KeyspaceId kFlood{1}, kOther{2};
    Neighbours neighbours;
    const Instant start = Instant() + seconds(5), later = start + Neighbours::kActiveTime;
    neighbours.note_write(kFlood, start);
    EXPECT_FALSE(neighbours.has_neighbour(kFlood, start));
    neighbours.note_write(kOther, start);
    for (int i = 0; i < 3; ++i) {
        EXPECT_TRUE(neighbours.has_neighbour(kFlood, start));
        neighbours.note_write(kFlood, later - milliseconds(1));
    }
    EXPECT_FALSE(neighbours.has_neighbour(kFlood, later));
    EXPECT_TRUE(neighbours.has_neighbour(kOther, later));
}

}  // namespace
}  // namespace asterias::replica::neighbours_test
