#include "sim/world/topics/history.h"

#include <gtest/gtest.h>

namespace asterias::sim {
namespace {

// Two plain records, and a transaction over two partitions whose commit was not answered.
TopicHistory sound_topic() {
    return {.records = {{1, 0, {}, 0}, {1, 0, {}, 1}, {2, 0, 0, 2}, {2, 1, 0, 0}},
            .transactions = {TopicHistory::Fate::Unknown},
            .readings = {{0, 1, 2, {{1, 1}}}},
            .log = {{0, {{0, 0}, {1, 1}, {2, 2}}}, {1, {{0, 3}}}}};
}

std::string breach_after(void (*spoil)(TopicHistory&)) {
    TopicHistory history = sound_topic();
    spoil(history);
    return judge(history).value_or("");
}

TEST(TopicHistory, AnUnansweredCommitMayEndEitherWay) {
    EXPECT_EQ(judge(sound_topic()), std::nullopt);
    EXPECT_EQ(breach_after([](TopicHistory& h) { h.log[0].erase(2), h.log[1].clear(); }), "");
}

TEST(TopicHistory, LostDoubledAndReorderedRecordsAreFound) {
    EXPECT_EQ(breach_after([](TopicHistory& h) { h.log[0].erase(0); }),
              "record 0 was acknowledged at offset 0, but is lost");
    EXPECT_EQ(breach_after([](TopicHistory& h) { h.log[0][5] = 1; }),
              "record 1 is in the log twice");
    EXPECT_EQ(breach_after([](TopicHistory& h) { std::swap(h.log[0][0], h.log[0][1]); }),
              "record 1 has overtaken record 0");
}

TEST(TopicHistory, HalfAndAbortedTransactionsAreFound) {
    EXPECT_EQ(breach_after([](TopicHistory& h) { h.log[1].clear(); }),
              "record 3 was acknowledged at offset 0, but is lost");
    EXPECT_EQ(
        breach_after([](TopicHistory& h) { h.transactions[0] = TopicHistory::Fate::Aborted; }),
        "record 2 of an aborted transaction is read");
}

TEST(TopicHistory, AFetchThatSkipsARecordIsFound) {
    EXPECT_EQ(breach_after([](TopicHistory& h) { h.readings[0].from = 0; }),
              "a fetch of partition 0 from offset 0 has returned other records than the log has");
}

}  // namespace
}  // namespace asterias::sim
