#include <gtest/gtest.h>

#include "base/prng.h"
#include "service/fragment/erasure.h"
#include "service/fragment/names.h"
#include "service/fragment/plan.h"

namespace asterias::fragment {
namespace {

using chunk::Code;
using enum Plan::Step;
using enum Holder::Presence;

Holders nodes(uint64_t count) {
    Holders all;
    for (uint64_t node = 1; node <= count; ++node)
        all.push_back({NodeId(node)});
    return all;
}

Holders with_first(Holders all, Holder::Presence presence, bool is_active = true) {
    all[0] = {NodeId(1), "", presence, is_active, false};
    return all;
}

// Fragment i is on node i + 1, and the first `missing` ones are not found.
Plan plan_of(Code code, Code wanted, size_t missing, const Holders& holders) {
    chunk::Stripe stripe{.code = code, .wanted = wanted};
    std::vector<bool> is_there;
    for (size_t i = 0; i < code.width(); ++i) {
        stripe.fragments.push_back({NodeId(i + 1)});
        is_there.push_back(i >= missing);
    }
    return plan_for({.stripe = stripe}, is_there, wanted, holders);
}

TEST(Erasure, AnyFragmentsThatAreEnoughGiveTheChunk) {
    Prng prng(1);
    for (const Code code : {Code{1, 0}, Code{1, 2}, Code{2, 1}, Code{4, 2}, Code{12, 3}})
        for (const size_t bytes : {5u, 64u, 4099u}) {
            std::string content(bytes, 0);
            std::ranges::generate(content, [&] { return static_cast<char>(prng.next()); });
            const auto all = split(Bytes::copy(content), code);
            for (unsigned lost = 0; lost < 1u << code.width(); ++lost) {
                if (std::popcount(lost) > code.parity) continue;
                auto left = all;
                for (size_t i = 0; i < left.size(); ++i)
                    if (lost >> i & 1) left[i] = {};
                ASSERT_EQ(join(left, code, bytes).view(), content);
            }
        }
}

// In GF(256) with the polynomial 0x11d, 1/2 is 0x8e and 1/3 is 0xf4.
TEST(Erasure, TheParityIsThatOfTheFormat) {
    EXPECT_EQ(split(Bytes::literal({"\1\0\0\1", 4}), {2, 1})[2].view(), "\x8e\xf4");
}

TEST(Names, OnlyOurOwnFilesHaveAName) {
    const Name name{GroupId(9), {7, 3}, {NodeId(2), 1, UINT64_MAX, 5}, 4096};
    const std::string file = name.path().substr(name.path().find('/') + 1);
    EXPECT_EQ(Name::of_file(name.folder(), file, NodeId(2)).value().fragment, name.fragment);
    for (const std::string& other : {file + ".part", "0" + file, file + "-1", std::string("notes")})
        EXPECT_FALSE(Name::of_file(name.folder(), other, NodeId(2))) << other;
    EXPECT_FALSE(Folder::named("lock"));
}

TEST(Plans, FragmentsAreSpreadOverZones) {
    Holders all = nodes(9);
    for (size_t i = 0; i < all.size(); ++i)
        all[i].zone = "aaaaabbcc"[i];
    for (uint64_t index = 0; index < 50; ++index) {
        const auto chosen = choose(all, {1, index}, {4, 2});
        EXPECT_EQ(std::ranges::count_if(chosen, [](NodeId node) { return node.value > 5; }), 4);
    }
}

TEST(Plans, AFragmentMovesUntilItsStripeSurvivesARegion) {
    Holders all = nodes(5);
    for (size_t i = 0; i < all.size(); ++i)
        all[i].region = "aabcc"[i];
    const Goal goal{"a", placement::Survival::Region};
    chunk::Stripe stripe{.code = {2, 1}, .wanted = {2, 1}};
    stripe.fragments = {{NodeId(1)}, {NodeId(2)}, {NodeId(3)}};
    const std::vector<bool> is_there(3, true);
    EXPECT_EQ(plan_for({.stripe = stripe}, is_there, {2, 1}, all).step, Plan::Step::None);
    stripe.fragments[0].node = plan_for({.stripe = stripe}, is_there, {2, 1}, all, goal).targets[0];
    EXPECT_GE(stripe.fragments[0].node, NodeId(4));
    EXPECT_EQ(plan_for({.stripe = stripe}, is_there, {2, 1}, all, goal).step, Plan::Step::None);
}

TEST(Plans, AWriteWithNodesDownStillSurvivesTheLossOfOne) {
    EXPECT_EQ(possible_code(with_first(nodes(3), Down), {2, 1}), (Code{1, 1}));
    EXPECT_EQ(possible_code(with_first(nodes(6), Down), {4, 2}), (Code{3, 2}));
    EXPECT_TRUE(possible_code(with_first(nodes(2), Down), {2, 1}).is_log());
    EXPECT_EQ(possible_code(nodes(1), chunk::kWholeCopies), (Code{1, 0}));
}

TEST(Plans, AFragmentIsRebuiltOnItsNodeOrOnceThatIsLostOnAnother) {
    constexpr Code kCode{2, 1};
    EXPECT_EQ(plan_of(kCode, kCode, 0, nodes(4)).step, None);
    EXPECT_EQ(plan_of(kCode, kCode, 1, nodes(4)).targets[0], NodeId(1));
    EXPECT_EQ(plan_of(kCode, kCode, 1, with_first(nodes(4), Down)).step, None);
    EXPECT_EQ(plan_of(kCode, kCode, 1, with_first(nodes(4), Lost)).targets[0], NodeId(4));
    EXPECT_EQ(plan_of(kCode, kCode, 0, with_first(nodes(4), Up, false)).targets[0], NodeId(4));
    EXPECT_EQ(plan_of(kCode, kCode, 2, nodes(4)).margin, -1);
}

TEST(Plans, ACodeIsNarrowedOnlyAtTheLastMarginAndWidenedAgain) {
    EXPECT_EQ(plan_of({2, 1}, {2, 1}, 1, with_first(nodes(3), Lost)).step, Recode);
    EXPECT_EQ(plan_of({4, 2}, {4, 2}, 1, with_first(nodes(6), Lost)).step, None);
    EXPECT_EQ(plan_of({1, 1}, {2, 1}, 0, nodes(3)).step, Recode);
}

}  // namespace
}  // namespace asterias::fragment
