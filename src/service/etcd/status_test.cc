#include "service/etcd/status.h"

#include <gtest/gtest.h>

namespace asterias::node {
namespace {

TEST(EtcdFindings, AHistoryIsReportedWhenItIsLongAndLargerThanTheKeys) {
    admin::EtcdStatus status{.revision = 5000, .present_bytes = 3 << 20, .history_bytes = 9 << 20};
    EXPECT_TRUE(judge_etcd(status).empty());
    status.revision = 2'000'000;
    ASSERT_EQ(judge_etcd(status).size(), 1u);
    EXPECT_EQ(judge_etcd(status)[0].what,
              "etcd's store keeps 2000000 revisions with 9 MiB of old values, in addition to 3 MiB "
              "of current values. It was never compacted");
    EXPECT_TRUE(judge_etcd(status)[0].next.starts_with("Run etcdctl compaction 2000000,"));
    status.compacted = 1'999'000;
    EXPECT_TRUE(judge_etcd(status).empty());
    status.history_bytes = uint64_t{2} << 30;
    EXPECT_EQ(judge_etcd(status).size(), 1u);
    status.is_sweeping = true;
    EXPECT_TRUE(judge_etcd(status).empty());
    status.is_sweeping = false;
    status.present_bytes = uint64_t{8} << 30;
    EXPECT_TRUE(judge_etcd(status).empty());
}

}  // namespace
}  // namespace asterias::node
