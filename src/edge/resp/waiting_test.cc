// Commands that wait for an element.
#include "edge/resp/door_test_bench.h"

namespace asterias::edge_resp::waiting_test {
namespace {

// Plays a store with one list, whose elements are numbers.
struct Store : Bench {
    int64_t pushed = 0, popped = 0;

    kv::Reply reply_to(const kv::Command& command) {
        if (command.op == kv::Op::Exists) return kv::Reply::number(popped < pushed);
        return popped < pushed ? kv::Reply::number(++popped) : kv::Reply::nil_array();
    }
    void serve(int millis) {
        for (int i = 0; i < millis; ++i) {
            host->shard().post([this] {
                for (size_t n = strategy->answered, end = strategy->asked.size(); n < end; ++n)
                    strategy->answer(n, reply_to(strategy->asked[n].request.command));
            });
            world.run_for(milliseconds(1));
        }
    }
    sim::Collector& waiter() {
        auto& c = connect();
        say(c, "BLPOP jobs 0\r\n");
        serve(13);
        return c;
    }
};

TEST(RespWaiting, ClientsOfADoorAreServedInTheOrderInWhichTheyCame) {
    Store store;
    std::array<sim::Collector*, 8> clients{};
    for (auto& client : clients)
        client = &store.waiter();
    for (const int elements : {1, 1, 5}) {
        store.pushed += elements;
        store.serve(170);
    }
    for (size_t i = 0; i < 7; ++i)
        EXPECT_EQ(clients[i]->received, ":" + std::to_string(i + 1) + "\r\n");
    EXPECT_EQ(clients[7]->received, "");
}

TEST(RespWaiting, AClientCountsAsBlockedWhileItLooksAndLeavesTheQueueWhenItEnds) {
    Store store;
    store.waiter();
    auto& second = store.waiter();
    auto& admin = store.connect();
    store.world.run_for(milliseconds(200));  // both have asked, and have no answer
    store.say(admin, "CLIENT KILL ID 1\r\nINFO clients\r\n");
    EXPECT_TRUE(admin.received.contains("blocked_clients:1\r\n")) << admin.received;
    store.pushed = 2;
    store.serve(200);
    EXPECT_EQ(second.received, ":1\r\n");
    EXPECT_EQ(store.popped, 1);
}

}  // namespace
}  // namespace asterias::edge_resp::waiting_test
