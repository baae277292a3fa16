// Clients that send a whole pipeline before they read.
#include "edge/resp/door_test_bench.h"

namespace asterias::edge_resp::unread_test {
namespace {

std::string echoes(size_t count, size_t bytes) {
    return repeated("ECHO " + std::string(bytes, 'x') + "\r\n", count);
}

Options small_door(size_t together) {
    return {.unsent_bytes_max = 1024 * 1024, .replies_bytes_max = together};
}

TEST(RespUnread, ALongPipelineIsTakenWholeBeforeItsRepliesAreRead) {
    Bench b(small_door(64 * 1024 * 1024));
    auto& c = b.connect();
    c.connection->pause_reading(true);
    b.send(c, echoes(2000, 10'000));
    EXPECT_TRUE(b.world.run_until([&] { return c.connection->unsent() == 0; }, seconds(10)));
    c.connection->pause_reading(false);
    b.world.run_for(seconds(10));
    EXPECT_EQ(c.received.size(), 2000 * (10'000 + 10));
}

TEST(RespUnread, BeyondTheRoomOfAllWhoHoldsMostAndReadsNothingIsClosed) {
    Bench b(small_door(4 * 1024 * 1024));
    auto &large = b.connect(), &small = b.connect();
    for (auto* c : {&large, &small})
        c->connection->pause_reading(true);
    const std::string much = echoes(1000, 10'000), less = echoes(150, 10'000);
    b.guest->shard().post([&] {
        small.connection->out().append(less);
        large.connection->out().append(much);
    });
    b.world.run_for(seconds(4));
    EXPECT_EQ((*b.door)->connections(), 2u) << "it has five seconds";
    b.world.run_for(seconds(4));
    EXPECT_EQ((*b.door)->connections(), 1u);
    small.connection->pause_reading(false);
    b.world.run_for(seconds(2));
    EXPECT_EQ(small.received.size(), 150 * (10'000 + 10)) << "the other one has all its replies";
}

}  // namespace
}  // namespace asterias::edge_resp::unread_test
