// Segments that begin small and grow with use.
#include <gtest/gtest.h>

#include "journal/journal_test_node.h"

namespace asterias::journal {
namespace {

constexpr uint64_t kFirst = 4096, kFull = 8 * kFirst;

struct GrowingNode : TestNode {
    GrowingNode() : TestNode(1, small_options(kFull, 512)) {
        options.first_segment_bytes = kFirst;
        options.reserve_bytes = 0;
        EXPECT_TRUE(open());
        settle_all();
    }
    // Returns false if the entry does not fit.
    bool write(size_t bytes = 300) {
        const std::vector entries{wire::make_entry(GroupId(1), Term(1), LogIndex(last + 1),
                                                   wire::EntryKind::Effects,
                                                   Bytes::copy(std::string(bytes, 'x')))};
        if (!journal->fits(entries)) return false;
        append(GroupId(1), entries);
        ++last;
        const bool durable = settle();
        EXPECT_TRUE(durable) << shard->fatal_text();
        settle_all(journal->usage().no_space ? 2 : 30);
        return durable;
    }
    void write_until_files(size_t count) {
        while (segments().size() < count && write()) {
        }
        settle_all();
    }
    void restart() {
        ASSERT_TRUE(recovers());
        settle_all(30);
    }
    // In units of the first segment.
    std::vector<uint64_t> sizes() {
        std::vector<uint64_t> all;
        for (const std::string& path : segments())
            all.push_back(image.content(path)->size() / kFirst);
        return all;
    }
    uint64_t last = 0;
};

using Sizes = std::vector<uint64_t>;

TEST(JournalGrowth, SegmentsBeginSmallAndDoubleUpToTheirFullSize) {
    GrowingNode node;
    node.write();
    EXPECT_EQ(node.sizes(), (Sizes{1, 1, 1}));
    node.write_until_files(7);
    EXPECT_EQ(node.sizes(), (Sizes{1, 1, 1, 2, 4, 8, 8}));
}

TEST(JournalGrowth, RestartsNeitherGrowNorShrinkTheSegments) {
    GrowingNode node;
    for (int start = 0; start < 5; ++start) {
        node.write();
        node.restart();
    }
    EXPECT_EQ(std::ranges::max(node.sizes()), 1u);
    while (node.sizes().back() < 8)
        ASSERT_TRUE(node.write());
    node.restart();
    node.write();
    EXPECT_EQ(node.sizes().back(), 8u);
}

TEST(JournalGrowth, AnEntryMayReachIntoSegmentsThatAreNotReady) {
    GrowingNode node;
    ASSERT_TRUE(node.write(2 * kFull));
    EXPECT_EQ(node.journal->usage().bytes, (1 + 1 + 1 + 2 + 4 + 8 + 8) * kFirst);
    node.restart();
}

TEST(JournalGrowth, ADiskThatFillsWhileSegmentsGrowRecyclesTheSmallOnes) {
    for (size_t files = 3; files <= 6; ++files) {
        SCOPED_TRACE(files);
        GrowingNode node;
        node.write_until_files(files);
        node.faults.capacity_bytes = node.image.used_bytes() + 100;
        for (int round = 0; round < 5; ++round) {
            const uint64_t before = node.last;
            while (node.write()) {
            }
            EXPECT_GT(node.last, before);
            node.purge(1, node.last);
            ASSERT_TRUE(node.settle()) << node.shard->fatal_text();
            node.settle_all(30);
            if (round % 3 == 2) node.restart();
        }
    }
}

}  // namespace
}  // namespace asterias::journal
