// Sentinel, WAIT and the loss of the majority, in a cluster whose state the test sets.
#include "edge/resp/door_test_bench.h"

namespace asterias::edge_resp::failover_test {
namespace {

constexpr uint16_t kSentinelPort = 6380;
constexpr GroupId kGroup{2};

Options with_failover() {
    Options options;
    options.sentinel_port_offset = 1;
    options.closes_without_majority = true;
    return options;
}

// Node 1 of three.
struct Failover : testing::Test {
    Failover() {
        About& about = (*b.door)->gateway.about;
        about.node = 1;
        about.layout = [this] {
            edge::Layout layout{.runs = {{{}, KeyspaceId(1), NodeId(leader), kGroup}}};
            for (uint32_t i = 1; i <= 3; ++i)
                layout.nodes.push_back(
                    {NodeId(i), {"n" + std::to_string(i), 6379}, 0, true, !down.contains(i)});
            return layout;
        };
        about.groups = [] { return std::vector{kGroup}; };
        about.ask_copies = [this](GroupId, Duration, execute::Completion done) {
            ++questions;
            kv::Reply reply = down.size() < 2 ? copies.reply() : kv::Reply::error("CLUSTERDOWN");
            b.host->shard().post(
                [to = std::move(done), reply, at = evidence]() mutable { to({reply, at}); });
        };
    }
    void write(sim::Collector& c) {
        b.say(c, "SET k v\r\n");
        b.on_server([this] { b.strategy->asked.back().done({kv::Reply::ok(), evidence}); });
    }

    uint32_t leader = 2;
    std::set<uint32_t> down;
    execute::Copies copies{
        2, 2, {{NodeId(2), LogIndex(9)}, {NodeId(1), LogIndex(9)}, {NodeId(3), LogIndex(8)}}};
    execute::Evidence evidence{
        .leader = NodeId(2), .term = Term(1), .index = LogIndex(9), .group = kGroup};
    size_t questions = 0;
    Bench b{with_failover()};
};

TEST_F(Failover, TheMasterIsAliveAndEachChangeIsAnnounced) {
    sim::Collector &asker = b.connect(kSentinelPort), &listener = b.connect(kSentinelPort);
    const std::string ask = "SENTINEL get-master-addr-by-name mymaster\r\n";
    EXPECT_EQ(b.say(asker, ask), "*2\r\n$2\r\nn2\r\n$4\r\n6379\r\n");
    EXPECT_EQ(b.say(asker, "SENTINEL get-master-addr-by-name other\r\n"), "*-1\r\n");
    b.say(listener, "PSUBSCRIBE *\r\n");
    down = {2};
    EXPECT_EQ(b.say(asker, ask), "*2\r\n$2\r\nn1\r\n$4\r\n6379\r\n");
    EXPECT_TRUE(listener.received.contains("mymaster n2 6379 n1 6379\r\n"));
    leader = 3;
    b.world.run_for(seconds(1));
    EXPECT_TRUE(listener.received.ends_with("mymaster n1 6379 n3 6379\r\n"));
}

// node-redis listens to this pattern, and not to +switch-master.
TEST_F(Failover, TheLossAndReturnOfANodeAreAnnouncedOnBothPorts) {
    sim::Collector &sentinel = b.connect(kSentinelPort), &redis = b.connect(), &all = b.connect();
    b.say(sentinel, "PSUBSCRIBE [-+]sdown\r\n");
    b.say(redis, "PSUBSCRIBE [-+]sdown\r\n");
    b.say(all, "PSUBSCRIBE *\r\n");
    down = {2};
    b.world.run_for(seconds(1));
    EXPECT_TRUE(redis.received.contains("\n+sdown\r"));
    EXPECT_TRUE(redis.received.ends_with(" n2 6379 @ mymaster n1 6379\r\n"));
    down = {};
    b.world.run_for(seconds(1));
    EXPECT_TRUE(redis.received.contains("\n-sdown\r"));
    EXPECT_EQ(sentinel.received, redis.received);
    EXPECT_FALSE(all.received.contains("sdown"));
}

TEST_F(Failover, ASentinelThatIsCutOffEndsItsConnections) {
    sim::Collector &listener = b.connect(kSentinelPort), &plain = b.connect();
    b.say(listener, "SUBSCRIBE +switch-master\r\n");
    EXPECT_TRUE(b.say(b.connect(kSentinelPort), "GET k\r\n").starts_with("-ERR unknown command"));
    down = {2, 3};
    b.world.run_for(seconds(2));
    EXPECT_EQ(b.say(plain, "SENTINEL get-master-addr-by-name mymaster\r\n"), "*-1\r\n");
    EXPECT_EQ((*b.door)->connections(), 2u) << "the listener is gone";
}

TEST_F(Failover, WaitAsksOnlyForMoreThanTheModePromises) {
    sim::Collector& c = b.connect();
    write(c);
    EXPECT_EQ(b.say(c, "WAIT 1 0\r\nWAITAOF 1 1 0\r\n"), ":1\r\n*2\r\n:1\r\n:1\r\n");
    EXPECT_EQ(questions, 1u);
    EXPECT_EQ(b.say(c, "WAIT 2 10\r\n"), ":1\r\n");
    EXPECT_EQ(b.say(c, "WAIT 2 0\r\n", seconds(3)), "");
    copies.replicas[2].durable = LogIndex(9);
    b.world.run_for(seconds(1));
    EXPECT_TRUE(c.received.ends_with(":2\r\n"));
}

TEST_F(Failover, WaitDoesNotTrustAnEntryOfAnotherTermInTheModeAsync) {
    sim::Collector& c = b.connect();
    copies.promised = 1;
    evidence.mode = dial::Mode::Async;
    write(c);
    evidence.term = Term(2);
    EXPECT_TRUE(b.say(c, "WAIT 1 0\r\n").starts_with("-UNKNOWN"));
}

TEST_F(Failover, OnlyAClientForAsteriasReceivesTheErrorsOfALostMajority) {
    sim::Collector &stock = b.connect(), &own = b.connect();
    b.say(stock, "SET a 1\r\nSET b 1\r\nPING\r\n");
    b.say(own, "ASTERIAS.CONSISTENCY\r\nSET c 1\r\n");
    b.answer(0, kv::Reply::ok());
    b.answer(1, kv::Reply::error(execute::kUnknown));
    b.answer(2, kv::Reply::error(execute::kUnknown));
    EXPECT_EQ(stock.received, "+OK\r\n");
    EXPECT_TRUE(own.received.contains("-UNKNOWN"));
    EXPECT_EQ((*b.door)->connections(), 1u);
}

TEST_F(Failover, AStoredReplyOfAnotherShapeIsNoReplyToExec) {
    sim::Collector& c = b.connect();
    b.say(c, "MULTI\r\nASTERIAS.REQUEST me 7\r\nINCR a\r\nINCR b\r\nEXEC\r\n");
    EXPECT_EQ(b.strategy->asked.back().request.command.request,
              (kv::ClientRequest{Bytes::literal("me"), 7}));
    b.answer(0, kv::Reply::array(kv::Reply::number(1)));
    EXPECT_TRUE(c.received.contains("-REUSED"));
}

}  // namespace
}  // namespace asterias::edge_resp::failover_test
