// The port for cluster clients, in a cluster whose slots have several leaders.
#include "edge/resp/door_test_bench.h"

namespace asterias::edge_resp::slots_test {
namespace {

// Node 1 of three. `default` has the partitions 3, 4 and 5, and there is a keyspace 2.
struct Sliced : Bench {
    explicit Sliced(std::array<uint64_t, 3> first_leaders) : Bench(), leaders(first_leaders) {
        strategy->there.keyspaces = {KeyspaceId(2), KeyspaceId(3), KeyspaceId(4), KeyspaceId(5)};
        edge::Gateway& gateway = (*door)->gateway;
        gateway.options.cluster_port_offset = 1;
        gateway.about.node = 1;
        gateway.about.is_of_default = [](std::string_view) { return true; };
        gateway.about.layout = [this] {
            edge::Layout layout;
            for (uint32_t i = 0; i < 3; ++i) {
                layout.nodes.push_back(
                    {NodeId(i + 1), {"n" + std::to_string(i + 1), 6379}, 0, true});
                layout.runs.push_back({{i * 6000, std::min(i * 6000 + 6000, kv::kSlots)},
                                       KeyspaceId(i + 3),
                                       NodeId(leaders[i])});
            }
            return layout;
        };
        asker = &connect();
        say(*asker, "PING\r\n");
        gateway.find(1)->follows_slots = true;
    }
    // Each keyspace has one key, which is its number, and counts so many keys.
    std::string ask(const std::string& command) {
        say_anew(*asker, command + "\r\n");
        for (size_t next; (next = strategy->answered) < strategy->asked.size();) {
            const kv::Command& asked = strategy->asked[next].request.command;
            const uint64_t id = asked.keyspace ? asked.keyspace.value : 2;
            kv::Reply keys = edge::list_of({edge::bulk_of(std::to_string(id))});
            answer(next, asked.op == kv::Op::Scan   ? edge::list_of({kv::Reply::nil(), keys})
                         : asked.op == kv::Op::Keys ? keys
                                                    : edge::count_of(id));
        }
        return asker->received;
    }
    // The keys of one step of SCAN, which moves `cursor`.
    std::string scan() {
        const std::string reply = ask("SCAN " + cursor);
        const size_t from = reply.find('\n', 4) + 1;
        cursor = reply.substr(from, reply.find('\r', from) - from);
        return reply.ends_with("*0\r\n") ? "" : reply.substr(reply.size() - 3, 1);
    }
    std::string scan_rest() {
        std::string keys = scan();
        while (cursor != "0")
            keys += scan();
        return keys;
    }

    std::array<uint64_t, 3> leaders;
    sim::Collector* asker = nullptr;
    std::string cursor = "0";
};

TEST(RespSlots, APrimaryShowsItsPartitionsAndThatOfSlotZeroAlsoOtherKeyspaces) {
    Sliced first({1, 2, 1}), second({2, 1, 2}), replica({3, 3, 3});
    EXPECT_EQ(first.ask("DBSIZE"), ":10\r\n");
    EXPECT_EQ(second.ask("DBSIZE"), ":4\r\n");
    EXPECT_EQ(replica.ask("DBSIZE"), ":14\r\n");
    EXPECT_EQ(second.ask("KEYS *"), "*1\r\n$1\r\n4\r\n");
    EXPECT_EQ(first.scan_rest(), "235");
    EXPECT_EQ(second.scan_rest(), "4");
}

TEST(RespSlots, AScanMissesNoPartitionThatMovesAwayMeanwhile) {
    Sliced node({1, 2, 1});
    EXPECT_EQ(node.scan(), "2");
    node.leaders[2] = 2;
    node.world.run_for(seconds(1));
    EXPECT_EQ(node.scan_rest(), "345");
}

TEST(RespSlots, OnlyAPrimaryThatHasLastedIsNamedInARedirect) {
    Sliced node({1, 1, 2});
    EXPECT_FALSE(node.ask("DEL foo").starts_with("-MOVED"));
    node.world.run_for(seconds(1));
    EXPECT_EQ(node.ask("DEL foo"), "-MOVED 12182 n2:6380\r\n");
    EXPECT_FALSE(node.ask("DEL bar").starts_with("-MOVED"));
    EXPECT_TRUE(node.ask("CLUSTER NODES").contains(" connected 0-11999\n"));
    node.leaders[2] = 3;
    node.world.run_for(seconds(1));
    EXPECT_FALSE(node.ask("DEL foo").starts_with("-MOVED"));
}

}  // namespace
}  // namespace asterias::edge_resp::slots_test
