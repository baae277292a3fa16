#include <gtest/gtest.h>

#include "service/cluster/health/cut_off.h"
#include "service/cluster/health/diagnosis.h"

namespace asterias::node::causes_test {
namespace {

using admin::Finding;
using admin::FindingCode;
using admin::Severity;

Finding down(uint64_t node) {
    return {FindingCode::NodeDown, NodeId(node), {}, "", "down", "start"};
}

Finding effect(uint64_t reporter, uint64_t group, std::vector<NodeId> absent,
               Severity severity = Severity::Warning) {
    const bool serves = severity == Severity::Warning;
    Finding finding(serves ? FindingCode::ReplicaDown : FindingCode::MajorityLost, NodeId(reporter),
                    GroupId(group), "k" + std::to_string(group), "", "");
    finding.absence = {std::move(absent), serves ? "weak" : "stopped"};
    return finding;
}

TEST(Causes, ASilentNodeIsOneFindingWithTheWorstEffectFirst) {
    const auto found =
        merge_by_cause({down(1)}, {effect(2, 3, {NodeId(1)}), effect(3, 2, {NodeId(1)}),
                                   effect(3, 4, {NodeId(1)}, Severity::Critical)});
    ASSERT_EQ(found.size(), 1u);
    EXPECT_EQ(to_json(found[0]).text(),
              R"({"node":1,"group":0,"keyspace":"","severity":"critical","what":"down. )"
              R"(Effect on keyspace k4: stopped. Effect on keyspaces k2, k3: weak",)"
              R"("next":"start If a majority is lost for good, no node can be removed or )"
              R"(replaced: run asterias recover.","affects":["k2","k3","k4"],)"
              R"("code":"node-down"})");
}

TEST(Causes, EachOfTwoSilentNodesNamesAKeyspaceOnce) {
    const std::vector both{NodeId(1), NodeId(2)};
    const auto found = merge_by_cause(
        {down(1), down(2)},
        {effect(3, 2, both), effect(4, 2, both, Severity::Critical), effect(5, 2, both)});
    ASSERT_EQ(found.size(), 2u);
    for (const Finding& each : found)
        EXPECT_EQ(each.what, "down. Effect on keyspace k2: stopped");
}

TEST(Causes, ANodeThatAnswersHeadsTheFindingsAboutItsCopies) {
    const Finding damaged{
        FindingCode::ReplicaDamaged, NodeId(1), GroupId(2), "k2", "damaged", "replace"};
    const auto found = merge_by_cause({}, {effect(2, 3, {NodeId(1)}), effect(2, 2, {NodeId(1)}),
                                           effect(3, 4, {NodeId(1)}), damaged});
    ASSERT_EQ(found.size(), 2u);
    EXPECT_EQ(found[0].what, "damaged. Effect on keyspace k2: weak");
    EXPECT_EQ(found[1].node, NodeId(1));
    EXPECT_EQ(found[1].code, "node-replicas-unreachable");
    EXPECT_TRUE(found[1].what.ends_with("its replicas. Effect on keyspaces k3, k4: weak"));
}

TEST(Causes, ManyKeyspacesAreCountedAndFindingsOfEarlierVersionsStay) {
    auto reported = admin::decode_findings(R"({"node":2,"group":1,"what":"as it was"})").value();
    for (uint64_t group = 2; group < 22; ++group)
        reported.push_back(effect(2, group, {NodeId(1)}));
    const auto found = merge_by_cause({down(1)}, reported);
    ASSERT_EQ(found.size(), 2u);
    EXPECT_TRUE(found[0].what.ends_with("k8, k9 and 12 more: weak")) << found[0].what;
    EXPECT_EQ(found[0].affects.value().size(), 20u);
    EXPECT_EQ(found[1].what, "as it was");
}

TEST(Causes, AnOutageThatALeaderContradictsIsTheViewOfOneNode) {
    const std::vector both{NodeId(2), NodeId(3)};
    std::vector found{effect(1, 2, both, Severity::Critical),
                      effect(1, 3, both, Severity::Critical),
                      effect(1, 4, both, Severity::Critical)};
    correct_views(found, {.asked = NodeId(2), .led = {GroupId(2), GroupId(3)}});
    ASSERT_EQ(found.size(), 2u);
    EXPECT_EQ(found[0].keyspace, "k4");
    EXPECT_TRUE(found[1].is(FindingCode::NodeCutOff));
    EXPECT_EQ(found[1].severity, Severity::Warning);
    EXPECT_TRUE(found[1].what.contains("to node 2, node 3. It finds no leader for k2, k3"));
}

TEST(Causes, ANodeThatReceivesBeatsDoesNotTakeTheirSendersForLost) {
    std::vector found{down(2), down(3), effect(1, 2, {NodeId(2), NodeId(3)}, Severity::Critical)};
    correct_views(found, {.asked = NodeId(1), .beating = {NodeId(2)}});
    ASSERT_EQ(found.size(), 2u);
    EXPECT_EQ(found[0].node, NodeId(3));
    EXPECT_EQ(found[1].severity, Severity::Critical);
    EXPECT_FALSE(found[1].next.contains("recover"));
}

TEST(Causes, ANodeThatHearsNoOtherSaysThatItMayBeCutOff) {
    std::vector silent{down(2)};
    correct_silent(silent, {effect(1, 2, {NodeId(2)})}, {NodeId(1)});
    EXPECT_EQ(silent[0].next, "start");
    correct_silent(silent, {effect(1, 2, {NodeId(2)}, Severity::Critical)}, {NodeId(1)});
    EXPECT_TRUE(silent[0].next.contains("may be the one that is cut off"));
}

Finding about(FindingCode code, uint64_t node, const std::string& keyspace, std::string next = "") {
    return {code, NodeId(node), GroupId(keyspace.size()), keyspace, "text", std::move(next)};
}

TEST(Causes, EqualFindingsOfSeveralNodesAreOne) {
    const auto found = fold_and_rank({about(FindingCode::QuotaReached, 3, "cart"),
                                      about(FindingCode::QuotaReached, 1, "cart"),
                                      about(FindingCode::QuotaReached, 3, "cart")});
    ASSERT_EQ(found.size(), 1u);
    EXPECT_EQ(to_json(found[0]).text(),
              R"({"node":3,"group":4,"keyspace":"cart","severity":"critical","what":"text",)"
              R"("next":"","code":"quota-reached","nodes":[1,3]})");
}

TEST(Causes, AdviceThatDiffersOnlyInItsKeyspaceIsGivenOnce) {
    const auto found =
        fold_and_rank({about(FindingCode::UnderReplicated, 1, "b", "add b --node 4"),
                       about(FindingCode::UnderReplicated, 1, "a", "add a --node 4"),
                       about(FindingCode::UnderReplicated, 1, "c", "add c --node 5")});
    ASSERT_EQ(found.size(), 2u);
    EXPECT_EQ(found[0].keyspaces, (std::vector<std::string>{"a", "b"}));
    EXPECT_EQ(found[0].next, "add b --node 4 (likewise for the other keyspaces)");
    EXPECT_FALSE(found[0].nodes);
    EXPECT_FALSE(found[1].keyspaces);
}

TEST(Causes, FindingsWithDifferentReadersAreNotFolded) {
    const auto stuck = [] { return about(FindingCode::FlowStuck, 1, "@flows"); };
    EXPECT_EQ(fold_and_rank({stuck(), stuck().about({}), stuck().about({"shop"})}).size(), 3u);
}

TEST(Causes, TheWorstComesFirstAndANodeBeforeItsKeyspaces) {
    std::string codes;
    for (const Finding& finding : fold_and_rank(
             {about(FindingCode::NodeUnsecured, 1, ""), about(FindingCode::AsyncLag, 1, "a"),
              about(FindingCode::SnapshotSending, 1, "a"), about(FindingCode::DiskSlow, 2, ""),
              about(FindingCode::QuotaReached, 3, "a"), about(FindingCode::ClockSkew, 1, "")}))
        codes += finding.code + " ";
    EXPECT_EQ(codes,
              "quota-reached disk-slow clock-skew async-lag snapshot-sending node-unsecured ");
    EXPECT_TRUE(fold_and_rank({}).empty());
}

TEST(Causes, TheLimitOfAUnitIsReportedOnceAndThoseOfItsPartsSeparately) {
    catalogue::Catalogue known;
    std::vector<Finding> reported;
    for (const char* name : {"@topics", "@topics.1", "@topics.2", "@consumers", "cart"}) {
        catalogue::Keyspace& keyspace = known.keyspaces.emplace_back();
        keyspace.id = KeyspaceId(known.keyspaces.size() + 1);
        keyspace.name = name;
        if (keyspace.name != "@topics")
            reported.push_back(
                {FindingCode::QuotaReached, NodeId(1), keyspace.group(), name, "", ""});
    }
    const auto keyspaces_reported = [&] {
        std::vector<Finding> findings = reported;
        merge_unit_limits(findings, known);
        std::string names;
        for (const Finding& finding : findings)
            names += finding.keyspace + " ";
        return names;
    };
    EXPECT_EQ(keyspaces_reported(), "@topics.1 @topics.2 @consumers cart ");
    known.keyspaces.front().settings.bytes_max = 1;
    EXPECT_EQ(keyspaces_reported(), "@topics @consumers cart ");
}

}  // namespace
}  // namespace asterias::node::causes_test
