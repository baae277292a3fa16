#include <gtest/gtest.h>

#include "core/recovery/plan.h"
#include "facet/topic/store.h"
#include "facet/topic/topic_test_bench.h"

namespace asterias::topic {
namespace {

class GoingBack : public testing::Test {
protected:
    GoingBack() { bench.configure({}); }

    int64_t append() { return bench.append({keyed("k", "v")}).offset; }
    void recover() { bench.stores[bench.group].index += 2 * recovery::kIndexJump; }
    void restore(kv::Store saved, int64_t now_ms) {
        for (auto& [key, value] : saved.state)
            if (!kv::is_element(key.view())) {
                kv::Item item = kv::item_of(key, value).value();
                item.value = value;  // in this test, the collection keeps its ID
                value = restored(item, now_ms).value;
            }
        bench.stores[bench.group].state = saved.state;
    }

    Bench bench;
};

TEST_F(GoingBack, AConsumerOfLostRecordsReceivesTheNextRecord) {
    append();
    const kv::Store saved = bench.stores[bench.group];
    int64_t offset = append() + 1;
    restore(saved, 0);  // restores with a wrong clock
    EXPECT_EQ(bench.fetch(offset).position.refusal, Refusal::None);
    EXPECT_EQ(bench.look().end, 1);
    EXPECT_EQ(append(), 1 + kOffsetJump);
    EXPECT_EQ(append(), 2 + kOffsetJump);
    EXPECT_EQ(bench.consume_from(offset).size(), 2U);
    EXPECT_EQ(bench.fetch(offset + 1).position.refusal, Refusal::OffsetOutOfRange);
}

TEST_F(GoingBack, EachRestorePassesTheOffsetsOfAllEarlierOnes) {
    int64_t now_ms = 1'800'000'000'000, last = 0;
    std::vector<kv::Store> backups{bench.stores[bench.group]};  // the partition is empty
    for (const size_t backup : {0, 1, 2, 0, 3, 1}) {
        restore(backups[backup], ++now_ms);
        EXPECT_LT(last, append());
        last = append();
        backups.push_back(bench.stores[bench.group]);
    }
    restore(backups[0], ++now_ms);
    const int64_t lost = bench.look().next();
    recover();
    EXPECT_EQ(append(), lost + kOffsetJump);
}

TEST_F(GoingBack, ATopicThatIsCreatedLaterBeginsAtZero) {
    recover();
    bench.change({bench.topic, std::nullopt});
    bench.configure({});
    EXPECT_EQ(append(), 0);
}

TEST_F(GoingBack, AChangedSettingKeepsTheJump) {
    recover();
    bench.configure({{"retention.ms", "1d"}});
    EXPECT_EQ(append(), kOffsetJump);
}

TEST_F(GoingBack, ATransactionBeginsBehindTheGap) {
    recover();
    const std::vector<Partition> own{bench.own};
    bench.ask(Open{own, {1, 0}, 1});
    const records::BuildOptions options{
        .producer = {1, 0}, .base_sequence = 0, .is_transactional = true};
    for (int time = 0; time < 2; ++time)
        EXPECT_EQ(bench.append({keyed("k", "aborted")}, options).offset, kOffsetJump);
    EXPECT_EQ(bench.look().stable, 0);  // a reader at offset 0 has reached it
    bench.ask(End{own, {1, 0}, 1, false});
    append();
    EXPECT_EQ(bench.shown(), std::to_string(kOffsetJump + 2) + ":k=v");
}

TEST_F(GoingBack, NoCountIncludesAGap) {
    std::vector<int64_t> offsets{append()};
    for (int round = 0; round < 20; ++round) {
        recover();
        offsets.push_back(append());
    }
    recover();
    const Position at = bench.look();
    EXPECT_LT(at.gaps.size(), 20U);
    EXPECT_EQ(at.next(), at.end + kOffsetJump);
    EXPECT_EQ(at.count(at.start, at.end), 21);
    EXPECT_EQ(at.count(offsets[18] + 7, at.end), 2);
    EXPECT_EQ(at.back_from(at.end, 3), offsets[18]);
    EXPECT_EQ(at.back_from(at.end, 99), 0);
}

}  // namespace
}  // namespace asterias::topic
