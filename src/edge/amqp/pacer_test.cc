#include <gtest/gtest.h>

#include "edge/amqp/session.h"

namespace asterias::edge_amqp::pacer_test {
namespace {

constexpr size_t kBusyCost = 100, kBusyChannels = 200;

// Busy channels, and a leader that needs 10 microseconds for a message and lies `distance` away.
class Flood {
public:
    explicit Flood(Duration distance) : distance_(distance) {
        pacer_.note_round_trip(NodeId(1), distance);
        for (size_t channel = 0; channel < kBusyChannels; ++channel)
            send(kBusyCost, &answers.try_emplace(channel).first->second);
    }

    // Returns the share of the leader's capacity that was used.
    double run(size_t commands) {
        const Duration begin = now_;
        for (size_t i = 0; i < commands; ++i)
            step();
        return double(work_of(commands * kBusyCost).count()) / double((now_ - begin).count());
    }

    Duration time_of_command(size_t cost) {
        const Duration begin = now_;
        send(cost, nullptr);
        while (step()) {
        }
        return now_ - begin;
    }

    std::map<size_t, size_t> answers;  // by channel

private:
    struct Sent {
        Duration at;
        size_t cost;
        size_t* count;  // null for a channel that sends only once
    };
    static Duration work_of(size_t cost) { return microseconds(10) * static_cast<int64_t>(cost); }

    void send(size_t cost, size_t* count) {
        pacer_.submit(cost, [=, this] {
            leader_free_at_ = std::max(leader_free_at_, now_) + work_of(cost);
            due_.emplace(leader_free_at_ + distance_, Sent{now_, cost, count});
        });
    }

    bool step() {
        const auto next = due_.extract(due_.begin());
        const Sent sent = next.mapped();
        now_ = next.key();
        pacer_.note_round_trip(NodeId(1), now_ - sent.at);
        pacer_.on_answer(sent.cost, now_ - sent.at);
        if (!sent.count) return false;
        ++*sent.count;
        send(sent.cost, sent.count);
        return true;
    }

    const Duration distance_;
    Pacer pacer_;
    Duration now_{}, leader_free_at_{};
    std::multimap<Duration, Sent> due_;
};

// Without the pacer, a command would wait for 200 ms of work.
TEST(Pacer, ACheapCommandPassesAFlood) {
    Flood flood(milliseconds(1));
    flood.run(2000);
    EXPECT_LT(flood.time_of_command(3), milliseconds(25));
}

TEST(Pacer, TheLeaderStaysBusyAtAnyDistanceAndChannelsGetEqualShares) {
    for (const Duration distance : {milliseconds(1), milliseconds(20), milliseconds(100)}) {
        Flood flood(distance);
        flood.run(2000);
        EXPECT_GT(flood.run(2000), 0.95);
        for (const auto& [channel, count] : flood.answers)
            EXPECT_NEAR(double(count), 4000.0 / kBusyChannels, 2) << channel;
    }
}

TEST(Pacer, ADroppedCommandNeverLeaves) {
    Pacer pacer;
    size_t left = 0;
    for (int i = 0; i < 3; ++i)
        pacer.submit(SIZE_MAX, [&left] { ++left; });
    pacer.drop_waiting();
    pacer.on_answer(SIZE_MAX, milliseconds(1));
    EXPECT_EQ(left, 2U);
}

}  // namespace
}  // namespace asterias::edge_amqp::pacer_test
