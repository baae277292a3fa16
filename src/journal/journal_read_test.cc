// Entries are read again while the journal goes on.
#include <gtest/gtest.h>

#include "journal/journal_test_node.h"

namespace asterias::journal::journal_read_test {
namespace {

void expect_readable(TestNode& node, uint64_t group) {
    const ModelGroup model = node.covered[GroupId(group)];
    for (uint64_t next = model.purged + 1; next <= model.last;) {
        const auto entries = node.read(group, next, model.last, 3000);
        ASSERT_TRUE(entries.has_value()) << entries.error().describe();
        for (const wire::Entry& entry : *entries)
            ASSERT_EQ(entry, model.entries.at(next++));
    }
}

// Group 1 is busy and purged, so that the entries of the others are moved. Some are sliced over
// several segments, and some are overwritten.
TEST(JournalRead, EveryDurableEntryIsReadWhereverItHasGone) {
    for (uint64_t seed = 1; seed <= 20; ++seed) {
        SCOPED_TRACE(seed);
        TestNode node(seed, small_options());
        ASSERT_TRUE(node.open());
        Prng prng(seed);
        uint64_t last[4] = {};
        for (uint64_t step = 1; step <= 200 && !HasFailure(); ++step) {
            const uint64_t group = prng.chance(0.85) ? 1 : prng.between(2, 3);
            if (group == 3 && last[3] > 0 && prng.chance(0.3)) --last[3];
            const size_t bytes = prng.below(prng.chance(0.05) ? 20'000 : 1500);
            node.append(group, step, ++last[group], std::string(bytes, static_cast<char>(step)));
            if (last[1] > 3) node.purge(1, last[1] - 3);
            ASSERT_TRUE(node.settle());
            if (step % 70 == 0) ASSERT_TRUE(node.crash_and_open());
            if (step % 10 == 0) expect_readable(node, 1 + step / 10 % 3);
        }
    }
}

TEST(JournalRead, AnOpeningLoadsOnlyTheLastEntriesAndTheOthersOnRequest) {
    for (const uint64_t loaded : {0u, 5000u}) {
        SCOPED_TRACE(loaded);
        TestNode node(1, small_options());
        ASSERT_TRUE(node.open());
        for (uint64_t index = 1; index <= 60; ++index) {
            node.append(1, 1 + index / 20, index, std::string(index % 25 ? 900 : 20'000, 'x'));
            ASSERT_TRUE(node.settle());
        }
        const ModelGroup model = node.covered[GroupId(1)];
        node.options.loaded_bytes_max = loaded;
        ASSERT_TRUE(node.crash_and_open());
        RecoveredGroup& log = node.recovered.groups[GroupId(1)];
        EXPECT_EQ(log.entries.size(), loaded / 1000);
        ASSERT_EQ(log.last(), LogIndex(60));
        for (const auto& [index, entry] : model.entries)
            EXPECT_EQ(log.head(LogIndex(index)), EntryHead::of(entry));
        ASSERT_TRUE(sim::run(*node.shard, load(*node.journal, GroupId(1), log, LogIndex(10))));
        ASSERT_EQ(log.entries.size(), 50u);
        for (uint64_t i = 0; i < 50; ++i)
            EXPECT_EQ(log.entries[i], model.entries.at(11 + i));
    }
}

TEST(JournalRead, KeptEntriesOutliveTheirPurgeUntilTheyAreReleasedOrTheNodeRestarts) {
    for (const bool restarts : {false, true}) {
        SCOPED_TRACE(restarts);
        TestNode node(1, small_options());
        ASSERT_TRUE(node.open());
        node.journal->keep(GroupId(1), LogIndex(5));
        for (uint64_t index = 1; index <= 100; ++index) {
            node.append(1, 1, index, std::string(900, 'x'));
            node.purge(1, index - 1);
            ASSERT_TRUE(node.settle());
        }
        EXPECT_TRUE(node.read(1, 4, 100).value().empty());
        EXPECT_EQ(node.read(1, 5, 100).value().size(), 96u);
        EXPECT_GT(node.journal->usage().segments, 10u);
        if (restarts) {
            ASSERT_TRUE(node.crash_and_open());
            EXPECT_EQ(node.recovered.groups[GroupId(1)].entries.size(), 1u);
            node.vote(1, 2, 1);
            ASSERT_TRUE(node.settle());
        } else {
            node.journal->keep(GroupId(1), {});
        }
        node.settle_all();
        EXPECT_LE(node.journal->usage().segments, 3u);
        EXPECT_TRUE(node.read(1, 5, 100).value().empty());
    }
}

}  // namespace
}  // namespace asterias::journal::journal_read_test
