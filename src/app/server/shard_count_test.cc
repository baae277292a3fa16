#include <map>

#include <gtest/gtest.h>

#include "app/server/machine.h"

namespace asterias::app::shard_count_test {
namespace {

uint64_t cores_with(const std::map<std::string, std::string>& files) {
    const auto read = [&](const std::string& path) {
        return files.contains(path) ? std::optional(files.at(path)) : std::nullopt;
    };
    return cores_allowed(read, 8);
}

TEST(ShardCount, TheLeastQuotaOfTheControlGroupsCountsInWholeCores) {
    const auto version_2 = [](const char* own, const char* above) {
        return cores_with({{"/proc/self/cgroup", "0::/a/b\n"},
                           {"/sys/fs/cgroup/a/b/cpu.max", own},
                           {"/sys/fs/cgroup/a/cpu.max", above}});
    };
    EXPECT_EQ(version_2("max 100000\n", "max 100000\n"), 8u);
    EXPECT_EQ(version_2("max 100000\n", "350000 100000\n"), 3u);
    EXPECT_EQ(version_2("50000 100000\n", "350000 100000\n"), 1u);
    EXPECT_EQ(version_2("6400000 100000\n", "5 0\n"), 8u);
    const auto version_1 = [](const char* quota) {
        return cores_with({{"/proc/self/cgroup", "3:cpuset:/x\n2:cpu,cpuacct:/docker/1\n"},
                           {"/sys/fs/cgroup/cpu/cpu.cfs_quota_us", quota},
                           {"/sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n"}});
    };
    EXPECT_EQ(version_1("-1\n"), 8u);
    EXPECT_EQ(version_1("200000\n"), 2u);
    EXPECT_EQ(cores_with({}), 8u);
}

TEST(ShardCount, EachCoreHasAShardIfTheRestOfTheMachineSuffices) {
    constexpr uint64_t kGiB = uint64_t{1} << 30;
    EXPECT_EQ(shards_for({4, 4 * kGiB - kGiB / 5, 100 * kGiB, 524'288}), 4u);
    EXPECT_EQ(shards_for({128, 512 * kGiB, 1000 * kGiB, 524'288}), 16u);
    EXPECT_EQ(shards_for({8, 2 * kGiB, 100 * kGiB, 524'288}), 2u);
    EXPECT_EQ(shards_for({8, 64 * kGiB, 6 * kGiB, 524'288}), 3u);
    EXPECT_EQ(shards_for({8, 64 * kGiB, 100 * kGiB, 1024}), 1u);
}

}  // namespace
}  // namespace asterias::app::shard_count_test
