#include <gtest/gtest.h>

#include "app/server/machine.h"

namespace asterias::app {
namespace {

constexpr uint64_t kMiB = 1024 * 1024;

TEST(DiskSize, ADiskOf512MiBIsTakenAlsoWhenItsFileSystemKeepsAPart) {
    EXPECT_EQ(disk_too_small("/d", 512 * kMiB), "");
    EXPECT_EQ(disk_too_small("/d", 470 * kMiB), "");
    EXPECT_EQ(disk_too_small("/d", std::nullopt), "") << "unknown";
    const std::string why = disk_too_small("/d", 400 * kMiB);
    EXPECT_NE(why.find("/d has 400 MiB"), std::string::npos) << why;
    EXPECT_NE(why.find("--data"), std::string::npos) << "the way out";
}

TEST(DiskSize, OfADirectoryThatIsNotThereItIsThatOfTheOneAbove) {
    const auto root = disk_capacity("/");
    ASSERT_TRUE(root);
    EXPECT_EQ(disk_capacity("/not-there/neither"), root);
}

TEST(DiskSize, OnlyASmallDiskChangesWhatANodeKeeps) {
    node::Options large;
    large.log_retained_bytes_max = 500 * kMiB;
    fit_to_disk(large, 100'000 * kMiB, 2);
    EXPECT_EQ(large.journal_segment_bytes, node::Options().journal_segment_bytes);
    EXPECT_EQ(large.log_retained_bytes_max, 500 * kMiB);

    node::Options small;
    fit_to_disk(small, 600 * kMiB, 1);
    EXPECT_EQ(small.journal_segment_bytes, 9 * kMiB);
    EXPECT_LT(small.log_retained_bytes_max, 40 * kMiB);
    fit_to_disk(small, 600 * kMiB, 8);
    EXPECT_EQ(small.journal_segment_bytes, 8 * kMiB) << "an entry of several slices fits";
}

}  // namespace
}  // namespace asterias::app
