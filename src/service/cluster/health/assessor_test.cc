#include "service/cluster/health/assessor.h"

#include <gtest/gtest.h>

#include "base/text.h"
#include "service/cluster/health/probes.h"

namespace asterias::node::assessor_test {
namespace {

survival::Picture with_files_on(std::vector<NodeId> holders) {
    return {.nodes = {{NodeId(1), {}}, {NodeId(2), {}}, {NodeId(3), {}}},
            .spreads = {{"large files", std::move(holders), 2, 1}}};
}

std::string codes_beside(const survival::Picture& picture, FindingCode other) {
    return join_text(findings_of_survival(picture, {{other, "", ""}}), " ", &Finding::code);
}

TEST(FindingsOfSurvival, OnlyAFindingAboutTheSameDataExplainsAShortfall) {
    const survival::Picture picture = with_files_on({NodeId(1), NodeId(2)});
    EXPECT_EQ(codes_beside(picture, FindingCode::ClockSkew), "survival-reduced");
    EXPECT_EQ(codes_beside(picture, FindingCode::SqlStandbyLag), "survival-reduced");
    EXPECT_EQ(codes_beside(picture, FindingCode::FilesDegraded), "");
    EXPECT_EQ(codes_beside(picture, FindingCode::NodeDown), "");
}

TEST(FindingsOfSurvival, AdviceDoesNotHideThatTheAnswerIsUnknown) {
    survival::Picture picture = with_files_on({NodeId(1), NodeId(2), NodeId(3)});
    EXPECT_EQ(codes_beside(picture, FindingCode::HotKey), "");
    picture.unknown = {"the fragments are being counted"};
    EXPECT_EQ(codes_beside(picture, FindingCode::HotKey), "survival-unknown");
}

TEST(CatchUpOutside, HoldsANodeBackOnceAndForALimitedTime) {
    CatchUp slow, quick;
    EXPECT_EQ(slow.look_outside("behind", Instant() + seconds(5)), "behind");
    EXPECT_EQ(slow.look_outside("behind", Instant() + seconds(604)), "behind");
    EXPECT_EQ(slow.look_outside("behind", Instant() + seconds(605)), "");
    EXPECT_EQ(quick.look_outside("", Instant()), "");
    EXPECT_EQ(quick.look_outside("behind", Instant()), "");
}

}  // namespace
}  // namespace asterias::node::assessor_test
