#include "app/config/memory.h"

#include <map>

#include <gtest/gtest.h>

namespace asterias::app {
namespace {

constexpr uint64_t kMiB = 1024 * 1024, kMachine = 16 * 1024 * kMiB;

uint64_t allowed(std::map<std::string, std::string> files) {
    const auto read = [&files](const std::string& path) -> std::optional<std::string> {
        const auto file = files.find(path);
        if (file == files.end()) return std::nullopt;
        return file->second;
    };
    return memory_allowed(read, kMachine);
}

TEST(memory, without_a_limit_all_of_the_machine_may_be_used) {
    EXPECT_EQ(allowed({}), kMachine);
    EXPECT_EQ(allowed({{"/proc/self/cgroup", "0::/\n"}, {"/sys/fs/cgroup/memory.max", "max\n"}}),
              kMachine);
    // What version 1 says instead of "max".
    EXPECT_EQ(allowed({{"/proc/self/cgroup", "5:memory:/\n"},
                       {"/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n"}}),
              kMachine);
}

TEST(memory, the_least_limit_on_the_way_up_counts) {
    std::map<std::string, std::string> files = {
        {"/proc/self/cgroup", "0::/system.slice/asterias.service\n"},
        {"/sys/fs/cgroup/system.slice/asterias.service/memory.max", "1073741824\n"}};
    EXPECT_EQ(allowed(files), 1024 * kMiB);
    files["/sys/fs/cgroup/system.slice/memory.max"] = "536870912\n";
    EXPECT_EQ(allowed(files), 512 * kMiB);
}

TEST(memory, the_limit_at_which_the_kernel_throttles_counts_too) {
    std::map<std::string, std::string> files = {{"/proc/self/cgroup", "0::/a/b\n"},
                                                {"/sys/fs/cgroup/a/b/memory.max", "1073741824\n"},
                                                {"/sys/fs/cgroup/a/b/memory.high", "max\n"}};
    EXPECT_EQ(allowed(files), 1024 * kMiB);
    files["/sys/fs/cgroup/a/memory.high"] = "268435456\n";
    EXPECT_EQ(allowed(files), 256 * kMiB);
}

TEST(memory, a_container_sees_its_limit_at_the_root) {
    EXPECT_EQ(
        allowed({{"/proc/self/cgroup", "0::/\n"}, {"/sys/fs/cgroup/memory.max", "268435456\n"}}),
        256 * kMiB);
    EXPECT_EQ(allowed({{"/proc/self/cgroup", "3:cpu,cpuacct:/docker/1f\n2:memory:/docker/1f\n"},
                       {"/sys/fs/cgroup/memory/memory.limit_in_bytes", "268435456\n"}}),
              256 * kMiB);
}

TEST(memory, the_cache_is_a_quarter_for_all_nodes_together_and_never_tiny) {
    EXPECT_EQ(default_cache(kMachine), kMachine / 4);
    EXPECT_EQ(default_cache(kMachine, 4), kMachine / 16);
    EXPECT_EQ(default_cache(64 * kMiB), 32 * kMiB);
}

}  // namespace
}  // namespace asterias::app
