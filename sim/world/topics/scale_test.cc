#include "sim/world/topics/scale.h"

#include <gtest/gtest.h>

namespace asterias::sim {
namespace {

TEST(TopicScale, FourTimesTheNodesLeaveTheBusiestAboutAQuarterOfItsBytes) {
    const double of_three = busiest_bytes_per_record(3);
    EXPECT_GT(of_three, kScaleRecordBytes) << "each of three nodes stores every record";
    EXPECT_LT(busiest_bytes_per_record(12), 0.31 * of_three);
}

}  // namespace
}  // namespace asterias::sim
