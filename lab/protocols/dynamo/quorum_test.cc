// The rules of a whole ring are tried in lab/experiments/rules.cc.
#include "lab/protocols/dynamo/quorum.h"

#include <gtest/gtest.h>

namespace asterias::quorum {
namespace {

// Versions, and beside them the full causal history: a bit for each write.
struct Replica {
    Versions versions;
    unsigned known = 0, replaced = 0;

    bool agrees() const {
        unsigned held = 0;
        for (const std::string& value : versions.values({}))
            held |= 1u << std::stoul(value);
        return held == (known & ~replaced);
    }
};

// In each step one replica merges another, or takes a write with the context of any replica.
size_t disagreements(const std::array<Replica, 3>& replicas, unsigned steps) {
    size_t count = 0;
    for (size_t choice = 0; steps > 0 && choice < 18; ++choice) {
        auto next = replicas;
        Replica& to = next[choice % 3];
        const Replica& from = replicas[choice / 3 % 3];
        to.known |= from.known;
        if (choice < 9) {
            to.versions.merge(from.versions, Conflicts::KeepSiblings);
            to.replaced |= from.replaced;
        } else {
            to.versions.write({NodeId(choice % 3 + 1)}, from.versions.seen,
                              {std::to_string(steps)});
            to.known |= 1u << steps;
            to.replaced |= from.known;
        }
        count += !to.agrees() + disagreements(next, steps - 1);
    }
    return count;
}

TEST(Versions, AgreeWithCausalHistoriesInEveryRunOfFourSteps) {
    EXPECT_EQ(disagreements({}, 4), 0u);
}

TEST(Core, FindsOneDifferingKeyAmongManyWithAFewMessages) {
    const Placement placement{std::make_shared<Ring>(peer::Members{NodeId(1), NodeId(2)}, 1)};
    Versions versions;
    versions.write({NodeId(1)}, {}, {"value"});
    Durable disk;
    for (int i = 0; i < 20'000; ++i)
        disk.copies[std::to_string(i)] = {versions, versions.digest()};
    Core full({.self = NodeId(1), .placement = placement}, disk);
    disk.copies.erase("777");
    Core lacking({.self = NodeId(2), .placement = placement, .compare_ticks = 1}, disk);
    lacking.tick();
    lacking.tick();
    size_t messages = 0;
    Core *from = &lacking, *to = &full;
    for (int turn = 0; turn < 20; ++turn, std::swap(from, to))
        for (const auto& envelope : from->take_messages()) {
            to->receive(from->self(), envelope.message);
            ++messages;
        }
    EXPECT_TRUE(lacking.durable().copies.contains("777"));
    EXPECT_EQ(messages, 7u);  // four levels, the leaf both ways, and the key
}

TEST(Core, AStrictQuorumFailsWithoutItsOwners) {
    const auto ring = std::make_shared<Ring>(peer::Members{NodeId(1), NodeId(2)}, 1);
    for (const bool sloppy : {true, false}) {
        Core stand_in(
            {.self = ring->walk("k", 2).back(), .placement = {ring, {}, 1}, .sloppy = sloppy}, {});
        stand_in.put({.key = "k", .value = "v", .quorum = 1});
        for (int i = 0; i < 10; ++i)
            stand_in.tick();
        EXPECT_EQ(stand_in.take_answers().at(0).reached, sloppy);
    }
}

}  // namespace
}  // namespace asterias::quorum
