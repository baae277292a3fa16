// The effects of Kafka's settings on a partition, and the defaults of the cluster.
#include <gtest/gtest.h>

#include "facet/topic/topic_test_bench.h"

namespace asterias::topic::settings_test {
namespace {

constexpr int64_t kMinute = 60'000, kHour = 60 * kMinute, kDay = 24 * kHour;

struct TopicSetting : testing::Test, Bench {
    TopicSetting() { now_ms = 1000 * kDay; }

    Position append_aged(int64_t age_ms) { return append({keyed("k", "v", now_ms - age_ms)}); }
    void keep_an_hour(const Settings& more = {}) {
        configure(overlaid({{"retention.from", "record"}, {"retention.ms", "1h"}}, more));
    }
    int64_t start_after(int64_t ms) { return pass(ms), look().start; }
    void write_in_transaction(int64_t producer, const records::Record& record) {
        ask(Open{{own}, {producer, 0}, 1});
        append({record}, {.producer = {producer, 0}, .base_sequence = 0, .is_transactional = true});
    }
    int64_t reached() {
        int64_t offset = 0;
        consume_from(offset);
        return offset;
    }
};

TEST_F(TopicSetting, OldRecordsStayForFiveMinutesOrForSegmentMs) {
    keep_an_hour();
    append_aged(30 * kDay);
    EXPECT_EQ(start_after(4 * kMinute), 0);
    EXPECT_EQ(start_after(2 * kMinute), 1);
    configure({{"segment.ms", "2s"}});
    append_aged(30 * kDay);
    EXPECT_EQ(start_after(3000), 2);
    EXPECT_EQ(tables(), "nh");
}

TEST_F(TopicSetting, AnOldRecordStaysWithTheNewerOnesOfItsSegment) {
    keep_an_hour();
    append_aged(30 * kDay);  // the next record begins another segment
    append_aged(2 * kDay);
    append_aged(30 * kMinute);
    append_aged(30 * kDay);
    EXPECT_EQ(start_after(29 * kMinute), 1);
    EXPECT_EQ(start_after(2 * kMinute), 4);
    EXPECT_EQ(tables(), "nh");
}

TEST_F(TopicSetting, ARecordWithoutATimeCountsFromItsAppendAndAFutureOneFromItsTime) {
    keep_an_hour();
    append({keyed("k", "v", records::kNoTime)});
    append_aged(-kDay);
    append({keyed("k", "v", INT64_MAX)});
    EXPECT_EQ(start_after(59 * kMinute), 0);
    EXPECT_EQ(start_after(kDay), 1);
    EXPECT_EQ(start_after(2 * kMinute), 2);
    configure({{"retention.bytes", "0"}});
    EXPECT_EQ(start_after(kMinute), 3);
}

TEST_F(TopicSetting, ATopicOfAnEarlierVersionCountsFromTheAppendUntilItIsSwitched) {
    configure({{"retention.ms", "1h"}});
    append_aged(30 * kDay);
    EXPECT_EQ(start_after(30 * kMinute), 0);
    configure({{"retention.from", "record"}});
    EXPECT_EQ(start_after(1000), 1);
}

TEST_F(TopicSetting, TimesBeyondTheBoundsAreRefused) {
    configure(
        {{"message.timestamp.difference.max.ms", "1h"}, {"message.timestamp.after.max.ms", "1m"}});
    EXPECT_EQ(append_aged(kHour).offset, 0);
    EXPECT_EQ(append_aged(-kMinute).offset, 1);
    EXPECT_EQ(append({keyed("k", "v", records::kNoTime)}).offset, 2);
    EXPECT_EQ(append_aged(-kMinute - 1).refusal, Refusal::BadTime);
    const Position mixed = append({keyed("k", "v", now_ms - kHour - 1), keyed("k", "v", now_ms)},
                                  {.codec = records::Codec::Gzip});
    EXPECT_EQ(mixed.refusal, Refusal::BadTime);
    EXPECT_EQ(mixed.times.first, now_ms - kHour);
    configure({{"message.timestamp.type", "LogAppendTime"}});
    EXPECT_EQ(append_aged(kDay).offset, 3);
}

TEST_F(TopicSetting, ABatchGetsTheCodecOfItsTopicAndMustStillFit) {
    const std::vector<records::Record> all{keyed("k", std::string(5000, 'x'))};
    const records::BuildOptions gzip{.codec = records::Codec::Gzip};
    for (const auto& [name, codec] : {std::pair{"zstd", records::Codec::Zstd},
                                      {"producer", records::Codec::Gzip},
                                      {"uncompressed", records::Codec::None}}) {
        configure({{"compression.type", name}});
        const Bytes stored = fetch(append(all, gzip).offset).batches;
        EXPECT_EQ(records::read_head(stored.view()).value().codec, codec);
        EXPECT_EQ(records::read_records(stored).value().at(0).value, all[0].value);
    }
    configure({{"max.message.bytes", "1000"}});
    EXPECT_EQ(append(all, gzip).refusal, Refusal::TooLarge);
}

TEST_F(TopicSetting, CompactionWaitsForItsMinimalLag) {
    configure({{"cleanup.policy", "compact"}, {"min.compaction.lag.ms", "1h"}});
    append({keyed("k", "1"), keyed("k", "2")});
    pass(59 * kMinute);
    EXPECT_EQ(shown(), "0:k=1 1:k=2");
    pass(2 * kMinute);
    EXPECT_EQ(shown(), "1:k=2");
}

TEST_F(TopicSetting, CompactionKeepsAMarkerOrAnAbortedBatchBeforeAnOpenTransaction) {
    configure({{"cleanup.policy", "compact"}});
    write_in_transaction(1, keyed("a", "1"));
    ask(End{{own}, {1, 0}, 1, true});
    write_in_transaction(2, keyed("b", "1"));
    pass(kHour);
    EXPECT_EQ(reached(), 2);
    write_in_transaction(3, keyed("c", "1"));
    ask(End{{own}, {2, 0}, 1, false});
    pass(kHour);
    EXPECT_EQ(reached(), 3);
    EXPECT_EQ(shown(), "0:a=1");
}

TEST_F(TopicSetting, CompactionKeepsATombstoneBeforeAnOpenTransaction) {
    configure({{"cleanup.policy", "compact"}, {"delete.retention.ms", "0"}});
    append({keyed("a", {})});
    write_in_transaction(1, keyed("b", "1"));
    pass(kHour);
    EXPECT_EQ(reached(), 1);
    ask(End{{own}, {1, 0}, 1, true});
    pass(kHour);
    EXPECT_EQ(shown(), "1:b=1");
}

TEST_F(TopicSetting, TheHighestTimeIsFoundAcrossBlocksAndBehindDeletedRecords) {
    configure({});
    EXPECT_EQ(look(kHighestTime).offset, -1);
    append({keyed("k", "v", 9000), keyed("k", "v", 1)});
    for (int64_t offset = 2; offset < 2 * kBlockBatches + 9; ++offset)
        append({keyed("k", "v", offset % 400)});
    EXPECT_EQ(look(kHighestTime).timestamp, 9000);
    ask(Trim{{{own, 1}}});
    EXPECT_EQ(look(kHighestTime).offset, 399);
}

TEST_F(TopicSetting, AChangeThatHasMissedNewDefaultsIsRefused) {
    const Defaults defaults{.version = 1, .of_topics = {{"retention.ms", "1000"}}};
    const kv::Command setting = command_of(kv::Facet::Topics, SetDefaults{0, defaults});
    EXPECT_EQ(error_in(run(setting)), std::nullopt);
    EXPECT_EQ(error_in(run(setting)), kChangedMeanwhile);
    const Topic wanted{.name = "t", .id = 1, .inherited = defaults.inherited_by(nullptr)};
    EXPECT_EQ(change({.after = wanted}), kChangedMeanwhile);
    EXPECT_EQ(change({.after = wanted, .defaults_version = 1}), std::nullopt);
    const Listing listing = kv::answer_in<Listing>(run(command_of(List()))).value();
    EXPECT_TRUE(listing.defaults == defaults && listing.topics == std::vector{wanted});
    append_aged(0);
    EXPECT_EQ(start_after(2000), 1);
}

TEST(TopicDefaults, DoNotChangeFromWhenRetentionCounts) {
    const Topic earlier, later{.inherited = Defaults().inherited_by(nullptr)};
    EXPECT_EQ(value_of(Defaults().inherited_by(&earlier), kRetentionFrom), "append");
    EXPECT_EQ(value_of(Defaults().inherited_by(&later), kRetentionFrom), "record");
}

TEST(TopicSettingsBeforeAnUpgrade, HintsAreTakenButNoPromiseThatAnOldLeaderWouldBreak) {
    EXPECT_TRUE(check_before_upgrade({{"preallocate", "true"}, {"compression.type", "producer"}}));
    for (const Setting& one : Settings{{"compression.type", "lz4"},
                                       {"message.timestamp.after.max.ms", "1"},
                                       {"retention.from", "record"}})
        EXPECT_TRUE(check_before_upgrade({one}).error().context.contains(one.name));
}

}  // namespace
}  // namespace asterias::topic::settings_test
