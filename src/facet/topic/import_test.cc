#include "facet/topic/import.h"

#include <gtest/gtest.h>

#include "facet/topic/topic_test_bench.h"

namespace asterias::topic::import_test {

struct TopicImport : testing::Test, Bench {
    TopicImport() { configure({}); }

    // Each record has its offset as its value, and the last digit of the offset as its key.
    Bytes batch(std::initializer_list<int64_t> offsets) const {
        std::vector<records::Record> all;
        for (const int64_t offset : offsets) {
            all.push_back(keyed(std::to_string(offset % 10), std::to_string(offset), now_ms - 5));
            all.back().offset = offset;
        }
        return records::build_copy(all, records::Codec::Lz4);
    }
    // Returns the end of the partition, or the error.
    std::string copy(Import request) {
        request.partition = own;
        if (request.origin.empty()) request.origin = "kafka";
        const kv::Reply reply = run(command_of(group, request));
        return reply.kind == kv::Reply::Kind::Error ? reply.text.str()
                                                    : std::to_string(reply.integer);
    }
};

TEST_F(TopicImport, RecordsKeepTheirOffsetsAndAReaderInAGapReachesTheEnd) {
    const Bytes both = Bytes::copy(batch({103, 104, 109}).str() + batch({200}).str());
    EXPECT_EQ(copy({.to = 210, .start = 100, .batches = both}), "210");
    EXPECT_EQ(shown(), "103:3=103 104:4=104 109:9=109 200:0=200");
    EXPECT_EQ(look().start, 100);
    EXPECT_EQ(look(now_ms - 5).offset, 103);
    EXPECT_EQ(fetch(99).position.refusal, Refusal::OffsetOutOfRange);
    for (auto [offset, count] :
         std::map<int64_t, size_t>{{100, 4}, {105, 2}, {110, 1}, {201, 0}, {209, 0}, {210, 0}}) {
        int64_t next = offset;
        EXPECT_EQ(consume_from(next).size(), count) << offset;
        EXPECT_EQ(next, 210) << offset;
    }
    EXPECT_EQ(append({keyed("a", "b", now_ms)}).offset, 210);
}

TEST_F(TopicImport, ARepeatedOrLateCallStoresNothing) {
    const Import first{.to = 2, .batches = batch({0, 1})};
    EXPECT_EQ(copy(first), "2");
    EXPECT_EQ(copy(first), "2");
    EXPECT_EQ(copy({.from = 5, .to = 6, .start = 5, .batches = batch({5})}), "2");
    EXPECT_EQ(copy({.from = 2, .to = 3, .batches = batch({2})}), "3");
    EXPECT_EQ(copy(first), "3");
    EXPECT_EQ(shown(), "0:0=0 1:1=1 2:2=2");
}

TEST_F(TopicImport, RecordsFromElsewhereAreAConflict) {
    EXPECT_EQ(copy({.to = 1, .batches = batch({0})}), "1");
    EXPECT_TRUE(copy({.origin = "other"}).ends_with("was imported from another cluster"));
    append({keyed("a", "b", now_ms)});
    EXPECT_TRUE(copy({.from = 1, .to = 2, .batches = batch({1})}).ends_with("since the import"));
    change({topic, std::nullopt});
    EXPECT_TRUE(copy({}).starts_with("NOTFOUND"));
    configure({});
    EXPECT_EQ(copy({.origin = "other"}), "0");
    append({keyed("a", "b", now_ms)});
    EXPECT_TRUE(copy({.from = 1, .to = 1}).ends_with("has records that were not imported"));
}

TEST_F(TopicImport, BatchesOutsideTheRangeOrOutOfOrderAreMalformed) {
    const Bytes one = batch({3, 5});
    EXPECT_TRUE(is_well_formed({.from = 3, .to = 6, .start = 6, .batches = one}));
    EXPECT_FALSE(is_well_formed({.from = 4, .to = 6, .batches = one}));
    EXPECT_FALSE(is_well_formed({.to = 5, .batches = one}));
    EXPECT_FALSE(is_well_formed({.to = 6, .start = 7}));
    EXPECT_FALSE(is_well_formed({.from = 7, .to = 6}));
    EXPECT_FALSE(is_well_formed({.to = 6, .batches = one.slice(0, one.size() - 1)}));
    EXPECT_FALSE(is_well_formed({.to = 9, .batches = Bytes::copy(one.str() + batch({5}).str())}));
}

TEST_F(TopicImport, TheSettingsNeitherRefuseNorRestampABatch) {
    configure({{"message.timestamp.type", "LogAppendTime"}, {"max.message.bytes", "10"}});
    EXPECT_EQ(copy({.to = 8, .batches = batch({7})}), "8");
    int64_t offset = 0;
    EXPECT_EQ(consume_from(offset).at(0).timestamp, now_ms - 5);
}

TEST_F(TopicImport, TheStartMovesEvenInACompactedTopicAndMayPassTheEnd) {
    configure({{"cleanup.policy", "compact"}});
    EXPECT_EQ(copy({.to = 3, .batches = batch({0, 1, 2})}), "3");
    EXPECT_EQ(copy({.from = 3, .to = 3, .start = 2}), "3");
    EXPECT_EQ(shown(), "2:2=2");
    EXPECT_EQ(copy({.from = 3, .to = 50, .start = 50}), "50");
    pass(5000);
    EXPECT_EQ(look().start, 50);
    EXPECT_EQ(look().bytes, 0u);
}

TEST_F(TopicImport, CompactionAndRetentionWorkAcrossGaps) {
    configure({{"cleanup.policy", "compact,delete"}, {"retention.ms", "1d"}});
    EXPECT_EQ(copy({.to = 20, .batches = batch({1, 2, 11})}), "20");
    EXPECT_EQ(copy({.from = 20, .to = 40, .batches = batch({21, 32})}), "40");
    pass(3'600'000);
    EXPECT_EQ(shown(), "21:1=21 32:2=32");
    int64_t offset = 33;
    consume_from(offset);
    EXPECT_EQ(offset, 40);
    pass(86'400'000);
    EXPECT_EQ(look().start, 40);
    EXPECT_EQ(look().bytes, 0u);
}

}  // namespace asterias::topic::import_test
