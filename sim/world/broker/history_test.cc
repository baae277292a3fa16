#include "sim/world/broker/history.h"

#include <gtest/gtest.h>

namespace asterias::sim::broker_history_test {

using enum BrokerHistory::Fate;

// A message for two queues, and a transfer with a message. A consumer drops the second message,
// and another one acknowledges everything.
BrokerHistory honest() {
    BrokerHistory history;
    history.changes = {{.fate = Confirmed},
                       {.accounts = {"from", "to"}},
                       {.fate = Confirmed, .answered_at = seconds(9), .acks = {0, 2, 3}}};
    history.messages = {{.change = 0, .queues = {"a", "b"}}, {.change = 1, .queues = {"a"}}};
    history.deliveries = {{.message = 0, .queue = "a", .is_first = true},
                          {.message = 1, .queue = "a", .is_first = true, .dropped_at = seconds(1)},
                          {.message = 0, .queue = "b", .is_first = true},
                          {.message = 1, .queue = "a", .count = 2, .arrived_at = seconds(8)}};
    history.accounts = {{"from", {1}}, {"to", {1}}};
    history.stored = 3;
    return history;
}

std::string breach_after(void (*spoil)(BrokerHistory&)) {
    BrokerHistory history = honest();
    spoil(history);
    return judge_deliveries(history).value_or(judge_outcome(history).value_or("none"));
}

TEST(BrokerHistoryJudge, EachKindOfWrongDeliveryIsNamed) {
    EXPECT_EQ(breach_after([](BrokerHistory&) {}), "none");
    EXPECT_EQ(breach_after([](BrokerHistory& h) { h.deliveries[3].count = 1; }),
              "message 1 in a has delivery 1 twice");
    EXPECT_EQ(breach_after([](BrokerHistory& h) { h.messages[0].queues.pop_back(); }),
              "message 0 in b was not sent there");
    EXPECT_EQ(breach_after([](BrokerHistory& h) { h.changes[2].acks[2] = 1; }),
              "message 1 in a is delivered again after its ack has committed");
    EXPECT_EQ(breach_after([](BrokerHistory& h) { h.deliveries[1].asked_at = seconds(10); }),
              "message 1 in a is delivered again after its ack has committed");
    EXPECT_EQ(breach_after([](BrokerHistory& h) {
                  std::swap(h.deliveries[0], h.deliveries[1]);
                  h.changes[2].acks[0] = 1;
              }),
              "message 1 in a overtakes message 0 of the same publisher");
}

TEST(BrokerHistoryJudge, EachKindOfWrongOutcomeIsNamed) {
    EXPECT_EQ(breach_after([](BrokerHistory& h) { h.changes[2].acks.pop_back(); }),
              "message 1 in a is gone without an ack");
    EXPECT_EQ(breach_after([](BrokerHistory& h) { h.messages[0].queues.emplace_back("c"); }),
              "change 0 has left message 0 in b, but not message 0 in c");
    EXPECT_EQ(breach_after([](BrokerHistory& h) { h.accounts["to"].clear(); }),
              "change 1 has left message 1 in a, but not its entry in to");
    EXPECT_EQ(breach_after([](BrokerHistory& h) { h.changes[1].fate = Refused; }),
              "change 1 was refused, and has left message 1 in a");
    EXPECT_EQ(breach_after([](BrokerHistory& h) {
                  h.changes.push_back({.fate = Confirmed});
                  h.messages.push_back({.change = 3, .queues = {"a"}});
              }),
              "change 3 was confirmed, and message 2 in a is lost");
    EXPECT_EQ(breach_after([](BrokerHistory& h) { h.accounts["to"].push_back(1); }),
              "to has an entry twice");
    EXPECT_EQ(breach_after([](BrokerHistory& h) { ++h.stored; }),
              "the queues have stored 4 messages, and delivered 3");
}

TEST(BrokerHistoryJudge, ALateReturnIsNamed) {
    EXPECT_EQ(judge_returns(honest(), seconds(7)), std::nullopt);
    EXPECT_EQ(judge_returns(honest(), seconds(6)), "message 1 in a returns after 7000 ms");
}

}  // namespace asterias::sim::broker_history_test
