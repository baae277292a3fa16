// The laws are property tests in lab/experiments/merging.cc; these are the cases that define each
// type.
#include <gtest/gtest.h>

#include "lab/protocols/crdt/types.h"

namespace asterias::crdt {
namespace {

using Texts = std::vector<std::string>;
constexpr Actor kAnn{NodeId(1)}, kBob{NodeId(2)};

TEST(Set, AnAdditionWinsOverAConcurrentRemoval) {
    Set ann, bob;
    bob.merge(ann.add(kAnn, "x"));
    const Set added = ann.add(kAnn, "x"), removed = bob.remove("x");
    EXPECT_EQ(bob.elements(), Texts{});
    ann.merge(removed);
    bob.merge(added);
    EXPECT_EQ(ann.elements(), Texts{"x"});
    EXPECT_TRUE(ann == bob);
}

TEST(Map, RemovedFieldsLeaveNoTombstones) {
    Map ann, bob;
    for (int i = 0; i < 1000; ++i) {
        const Map added = ann.put(kAnn, std::to_string(i), "value");
        bob.merge(ann.remove(std::to_string(i)));
        bob.merge(added);
    }
    EXPECT_EQ(bob.footprint(), 1u);
}

TEST(Sequence, WordsThatAreTypedConcurrentlyDoNotInterleave) {
    Sequence ann, bob;
    for (size_t i = 0; i < 2; ++i) {
        ann.insert(kAnn, i, "a" + std::to_string(i));
        bob.insert(kBob, i, "b" + std::to_string(i));
    }
    ann.merge(bob);
    EXPECT_EQ(ann.values(), (Texts{"b0", "b1", "a0", "a1"}));
}

TEST(HybridClock, DoesNotGoBackWithTheWallClockOrAfterARestart) {
    HybridClock clock(seconds(1));
    const HybridTime first = clock.next({5'000'000});
    EXPECT_GT(clock.next({1}).value, first.value);
    EXPECT_GT(HybridClock(seconds(1), first).next({1}).value, first.value);
}

}  // namespace
}  // namespace asterias::crdt
