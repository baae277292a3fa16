#include <gtest/gtest.h>

#include "edge/mqtt/limits.def"
#include "edge/mqtt/outbox.h"
#include "edge/mqtt/relay.h"
#include "runtime/sim/test_support.h"

namespace asterias::edge_mqtt::order_test {
namespace {

WaitingRoom::Live live_of(const std::string& topic, uint64_t session, uint64_t stamp) {
    return {{Bytes::copy(topic)}, {}, {session, stamp, true}};
}

std::string topics_of(const std::vector<WaitingRoom::Live>& all) {
    std::string topics;
    for (const WaitingRoom::Live& live : all)
        topics += live.message.topic.view();
    return topics;
}

TEST(WaitingRoom, MessagesLeaveInTheirOrderOnceTheInboxIsSentUpToTheirStamps) {
    WaitingRoom room;
    EXPECT_TRUE(room.lets_pass({3, 50, false}));
    EXPECT_FALSE(room.lets_pass({1, 20, true}));
    EXPECT_TRUE(room.add(live_of("a", 1, 20)));
    EXPECT_FALSE(room.add(live_of("b", 2, 10))) << "the first read covers this stamp";
    EXPECT_TRUE(room.add(live_of("c", 2, 30)));
    room.note_sent_through(29);
    EXPECT_FALSE(room.lets_pass({1, 20, true})) << "an earlier message of the sender waits";
    EXPECT_EQ(topics_of(room.take_ready()), "ab");
    EXPECT_TRUE(room.lets_pass({1, 20, true}));
}

TEST(WaitingRoom, AStoredMessageSendsTheEarlierOnesOfItsSenderAhead) {
    WaitingRoom room;
    for (const auto& live : {live_of("a", 1, 10), live_of("b", 2, 10), live_of("c", 1, 20)})
        room.add(live);
    EXPECT_EQ(topics_of(room.take_before({1, 20}, true)), "a");
    EXPECT_TRUE(room.is_outdated("a"));
    EXPECT_FALSE(room.is_outdated("c"));
    room.forget_outdated();
    room.note_sent_through(20);
    EXPECT_EQ(topics_of(room.take_ready()), "bc");
    EXPECT_EQ(room.bytes(), 0);
}

struct ArrivalsTest : testing::Test, Arrivals::Post {
    bool is_reachable(std::string_view) const override { return true; }
    void ask(const std::string& door, uint64_t) override { asked += door; }

    // Sends a parcel to each door, and awaits the round that covers them.
    uint64_t send(std::initializer_list<const char*> doors) {
        const uint64_t round = arrivals.next_round();
        for (const char* door : doors)
            arrivals.note_parcel_for(door);
        arrivals.await(round, [this] { ++ended; });
        return round;
    }

    sim::World world{1};
    sim::Host* host = sim::boot_host(world, world.add_node("s", {}));
    Arrivals& arrivals = host->own<Arrivals>(host->shard(), static_cast<Post&>(*this));
    std::string asked;
    int ended = 0;
};

TEST_F(ArrivalsTest, ARoundEndsWithItsLastAnswerAndCoversNoLaterParcel) {
    const uint64_t first = send({"a", "b"}), second = send({"a"});
    arrivals.on_answer("a", first);
    world.run_for(milliseconds(10));
    EXPECT_EQ(ended, 0);
    arrivals.on_answer("b", first);
    world.run_for(milliseconds(10));
    EXPECT_EQ(ended, 1);
    EXPECT_FALSE(arrivals.has_ended(second));
    EXPECT_EQ(asked, "aba");
}

TEST_F(ArrivalsTest, ASilentDoorDelaysOneRoundUntilItAnswersAgain) {
    const uint64_t first = send({"a"});
    world.run_for(kArrivalTime + milliseconds(10));
    send({"a"});
    world.run_for(milliseconds(10));
    EXPECT_EQ(ended, 2);
    arrivals.on_answer("a", first);
    send({"a"});
    world.run_for(milliseconds(10));
    EXPECT_EQ(ended, 2);
}

}  // namespace
}  // namespace asterias::edge_mqtt::order_test
