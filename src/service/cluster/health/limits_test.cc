#include "service/cluster/health/limits.h"

#include <gtest/gtest.h>

namespace asterias::node::limits_test {
namespace {

TEST(LimitFindings, AUseOfEightyPercentIsAdviceThatNamesTheSetting) {
    const auto ten = [](std::string_view) { return 10; };
    EXPECT_TRUE(findings_of_limits({{"maxclients", 7}}, {}, ten).empty());
    const admin::Diagnosis why{.findings = findings_of_limits({{"maxclients", 8}}, {}, ten)};
    ASSERT_EQ(why.findings.size(), 1u);
    EXPECT_EQ(why.findings[0].what, "the limit maxclients is used to 80%: 8 of 10");
    EXPECT_TRUE(why.findings[0].next.contains("raise the setting maxclients"));
    EXPECT_TRUE(why.well());
}

TEST(LimitFindings, OnlyRecentRefusalsWithoutAnotherFindingAreReported) {
    const admin::Diagnosis why{
        .findings = findings_of_limits(
            {}, {{"keys-max", {9, 2}}, {"topics-max", {9, 0}}, {"bytes-max", {9, 9}}})};
    ASSERT_EQ(why.findings.size(), 1u);
    EXPECT_EQ(why.findings[0].what,
              "the limit keys-max has refused 2 requests in the last ten minutes");
    EXPECT_TRUE(why.well());
}

TEST(LimitFindings, APartitionCountsAsAGroupAndNotAsAKeyspace) {
    catalogue::Catalogue known;
    known.keyspaces = {{KeyspaceId(1), "default"}, {KeyspaceId(2), "default~1"}};
    known.keyspaces[0].partitions = 900;
    known.keyspaces[1].owner = KeyspaceId(1);
    const limits::Uses uses = uses_of(known);
    EXPECT_EQ(uses.at("keyspaces-max"), 1u);
    EXPECT_EQ(uses.at("groups-max"), 2u);
    const auto found = findings_of_limits(uses);
    ASSERT_EQ(found.size(), 1u);
    EXPECT_EQ(found[0].what, "the limit partitions-max is used to 87%: 900 of 1,024");
}

}  // namespace
}  // namespace asterias::node::limits_test
