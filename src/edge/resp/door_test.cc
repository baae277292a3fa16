// Connections, slots, back-pressure.
#include "edge/resp/door_test_bench.h"
#include "wire/rdb/dump.h"

namespace asterias::edge_resp::door_test {
namespace {

using RespConnection = OneClient;

TEST_F(RespConnection, RepliesKeepTheOrderOfTheRequestsWhoeverAnswersThem) {
    b.say(c, "SET a 1\r\nPING\r\nGET a\r\nECHO x\r\n");
    ASSERT_EQ(b.strategy->asked.size(), 2u);
    EXPECT_EQ(c.received, "") << "PING waits for what was asked before it";
    b.answer(1, kv::Reply::bulk(Bytes::literal("1")));
    EXPECT_EQ(c.received, "");
    b.answer(0, kv::Reply::ok());
    EXPECT_EQ(c.received, "+OK\r\n+PONG\r\n$1\r\n1\r\n$1\r\nx\r\n");
}

TEST_F(RespConnection, PingTakesOneArgumentAtMost) {
    b.say(c, "PING\r\nPING a\r\nPING a b\r\n");
    EXPECT_EQ(c.received,
              "+PONG\r\n$1\r\na\r\n-ERR wrong number of arguments for 'ping' command\r\n");
}

TEST(RespDoor, InfoTellsTheSectionsThatAreNamed) {
    const std::vector<std::string> sections = {"# Server", "# Clients", "# Stats", "# Replication"};
    const auto told = [&](const std::string& request) {
        Bench b;
        auto& c = b.connect();
        b.say(c, request + "\r\n");
        if (!b.strategy->asked.empty()) b.answer(0, kv::Reply::nil());  // how many keys there are
        std::string out;
        for (const auto& s : sections)
            out += c.received.find(s + "\r\n") != std::string::npos ? s : "";
        return out == "" ? c.received : out;
    };
    EXPECT_EQ(told("INFO"), "# Server# Clients# Stats# Replication");
    EXPECT_EQ(told("INFO clients SERVER bogus"), "# Server# Clients");
    EXPECT_EQ(told("INFO replication"), "# Replication");
    EXPECT_EQ(told("INFO bogus"), "$0\r\n\r\n");
    for (const char* all : {"all", "Default", "everything", "stats ALL"})
        EXPECT_EQ(told(std::string("INFO ") + all), told("INFO")) << all;
}

TEST_F(RespConnection, InfoCountsTheKeysOfAllKeyspacesAndFallsBackToWhatItKnew) {
    b.strategy->there = {7, {KeyspaceId(1), KeyspaceId(5)}};
    const auto figures = [](std::vector<int64_t> numbers) {
        kv::Reply reply = kv::Reply::list();
        for (const int64_t n : numbers)
            reply.items.push_back(kv::Reply::number(n));
        return reply;
    };
    const std::string told =
        "# Keyspace\r\ndb0:keys=12,expires=4,avg_ttl=0\r\ndb3:keys=5,expires=0,avg_ttl=0\r\n";
    EXPECT_EQ(b.say(c, "INFO keyspace\r\nPING\r\n"), "");
    b.answer(0, figures({0, 10, 4}));
    ASSERT_EQ(b.strategy->asked.size(), 2u);
    EXPECT_EQ(b.strategy->asked[1].request.command.keyspace, KeyspaceId(5));
    b.answer(1, figures({0, 2, 0, 3, 5, 0}));
    EXPECT_EQ(c.received, "$" + std::to_string(told.size()) + "\r\n" + told + "\r\n+PONG\r\n");
    b.say_anew(c, "INFO keyspace\r\n");
    b.answer(2, kv::Reply::error("CLUSTERDOWN nobody leads"));
    EXPECT_TRUE(c.received.ends_with(told + "asterias_keyspace_stale:1\r\n\r\n")) << c.received;
}

TEST_F(RespConnection, HelloInTheMiddleOfAPipelineChangesOnlyWhatFollows) {
    b.say(c, "GET a\r\nHELLO 3\r\nGET b\r\n");
    b.answer(1, kv::Reply::nil());
    b.answer(0, kv::Reply::nil());
    EXPECT_TRUE(c.received.starts_with("$-1\r\n%7\r\n")) << c.received;
    EXPECT_TRUE(c.received.ends_with("_\r\n")) << c.received;
}

TEST_F(RespConnection, SelectHoldsForWhatFollows) {
    b.say(c, "GET a\r\nSELECT 3\r\nGET a\r\nSELECT 16\r\n");
    ASSERT_EQ(b.strategy->asked.size(), 2u);
    EXPECT_EQ(b.strategy->asked[0].request.command.database, 0);
    EXPECT_EQ(b.strategy->asked[1].request.command.database, 3);
    EXPECT_EQ(b.strategy->asked[0].request.stream, b.strategy->asked[1].request.stream);
}

TEST_F(RespConnection, AHalfClosedClientGetsAllItsAnswers) {
    b.on_client([&] {
        c.connection->out().append(std::string_view("SET a 1\r\nGET a\r\n"));
        c.connection->close_after_flush();
    });
    ASSERT_EQ(b.strategy->asked.size(), 2u);
    EXPECT_EQ((*b.door)->connections(), 1u);
    b.answer(0, kv::Reply::ok());
    b.answer(1, kv::Reply::nil());
    EXPECT_EQ((*b.door)->connections(), 0u);
}

// How many messages were published in the turn that published most.
struct TurnCounter : port::TurnHook {
    explicit TurnCounter(Bench& b) : bench(b) {
        bench.host->shard().add_turn_hook(port::TurnPhase::Sync, *this);
    }
    ~TurnCounter() override { bench.host->shard().remove_turn_hook(*this); }
    void on_turn_end() override {
        most = std::max(most, bench.heard.published.size() - before);
        before = bench.heard.published.size();
    }
    Bench& bench;
    size_t before = 0, most = 0;
};

TEST(RespDoor, ATurnTakesPartOfALongPipelineAndTheNextOnesTakeTheRestInOrder) {
    Bench b;
    TurnCounter turns(b);
    constexpr size_t kClients = 5, kEach = 3000;
    std::vector<std::vector<std::string>> said(kClients);
    for (size_t c = 0; c < kClients; ++c) {
        auto& client = b.connect();
        std::string all;
        for (size_t i = 0; i < kEach; ++i) {
            said[c].push_back(std::to_string(c) + ":" + std::to_string(i));
            all += "PUBLISH x " + said[c].back() + "\r\n";
        }
        b.guest->shard().post([&client, all] {
            client.connection->out().append(all);
            client.connection->close_after_flush();  // half-closed: all of it is done
        });
    }
    b.world.run_for(milliseconds(200));
    EXPECT_LE(turns.most, kClients * 512);
    std::vector<std::vector<std::string>> heard(kClients);
    for (const auto& payload : b.heard.published)
        heard[static_cast<size_t>(payload[0] - '0')].push_back(payload);
    EXPECT_TRUE(heard == said) << "somebody waits for ever, or order is lost";
    EXPECT_EQ((*b.door)->connections(), 0u);
}

TEST(RespDoor, QuitAndProtocolErrorsCloseBehindTheRepliesOwed) {
    for (const char* end : {"QUIT\r\nGET b\r\n", "*1\r\n!\r\nGET b\r\n"}) {
        Bench b;
        auto& c = b.connect();
        b.say(c, std::string("GET a\r\n") + end);
        ASSERT_EQ(b.strategy->asked.size(), 1u);
        b.answer(0, kv::Reply::nil());
        EXPECT_TRUE(c.received.starts_with("$-1\r\n")) << c.received;
        EXPECT_TRUE(c.ended || c.closed);
        EXPECT_EQ((*b.door)->connections(), 0u);
    }
}

TEST(RespDoor, APipelineOfLargeValuesWaitsBeforeItFillsTheQueueOfALeader) {
    Bench b;
    auto &loader = b.connect(), &other = b.connect();
    for (int i = 0; i < 18; ++i)
        b.send(loader,
               "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1048576\r\n" + std::string(1 << 20, 'x') + "\r\n");
    b.world.run_for(seconds(3));
    ASSERT_EQ(b.strategy->asked.size(), 16u);
    b.say(other, "GET a\r\nGET b\r\n");
    EXPECT_EQ(b.strategy->asked.size(), 18u);
    b.answer(0, kv::Reply::ok());
    b.world.run_for(seconds(1));
    EXPECT_EQ(b.strategy->asked.size(), 19u);
}

TEST(RespDoor, WhoClosesLeavesItsUnansweredCommandsOnTheBill) {
    Bench b({.inflight_bytes_max = 1000});
    auto& gone = b.connect();
    b.say(gone, "GET a\r\nSET a " + std::string(2000, 'x') + "\r\n");
    ASSERT_EQ(b.strategy->asked.size(), 2u);
    b.on_client([&gone] { gone.connection.reset(); });
    b.answer(0, kv::Reply::nil());  // nobody is there to take it: the connection is reset
    ASSERT_EQ((*b.door)->connections(), 0u);
    auto& next = b.connect();
    EXPECT_EQ(b.say(next, "GET a\r\n"), "-" + std::string(execute::kBusyMemory) + "\r\n");
    b.answer(1, kv::Reply::ok());
    b.say(next, "GET a\r\n");
    EXPECT_EQ(b.strategy->asked.size(), 3u) << "its bytes are free again";
}

TEST(RespDoor, RepliesUnderWayOfAllConnectionsAreBoundedAndNobodyIsForgotten) {
    Bench b({.replies_bytes_max = 64 * 1024 * 1024});  // 16 of what a door expects at first
    constexpr size_t kClients = 10, kEach = 8;
    std::vector<sim::Collector*> clients;
    for (size_t i = 0; i < kClients; ++i)
        clients.push_back(&b.connect());
    for (auto* c : clients)
        b.say(*c, repeated("GET k\r\n", kEach));
    EXPECT_EQ(b.strategy->asked.size(), 16u);
    size_t most = 0;
    for (size_t i = 0; i < kClients * kEach; ++i) {
        ASSERT_GT(b.strategy->asked.size(), i) << "somebody waits for ever";
        most = std::max(most, b.strategy->asked.size() - i);
        b.answer(i, kv::Reply::bulk(Bytes::copy(std::string(100, 'x'))));
    }
    EXPECT_GT(most, 16u) << "small replies make room for more";
    for (auto* c : clients)
        EXPECT_EQ(c->received.size(), kEach * (6 + 100 + 2));
}

// What they wait to say owes nothing, so that nothing of theirs will complete.
TEST(RespDoor, WhoRestsForWantOfRoomIsCalledAlsoWhenNothingIsUnderWayAnyMore) {
    Bench b({.replies_bytes_max = 8 * 1024 * 1024});  // two of what a door expects at first
    auto& busy = b.connect();
    b.say(busy, "GET a\r\nGET b\r\n");
    ASSERT_EQ(b.strategy->asked.size(), 2u);
    std::vector<sim::Collector*> pool;
    for (int i = 0; i < 10; ++i) {
        pool.push_back(&b.connect());
        b.say(*pool.back(), "PING\r\n");
        EXPECT_EQ(pool.back()->received, "");
    }
    for (size_t i : {0, 1})
        b.answer(i, kv::Reply::bulk(Bytes::copy(std::string(4 * 1024 * 1024, 'x'))));
    for (auto* c : pool)
        EXPECT_EQ(c->received, "+PONG\r\n");
}

// They ask a keyspace without a leader; it must not keep everybody from the others.
TEST(RespDoor, WhoWaitsForLongTakesNoRoomFromThoseWhoAskOthers) {
    Bench b({.replies_bytes_max = 8 * 1024 * 1024});  // two of what a door expects at first
    auto &stuck = b.connect(), &healthy = b.connect();
    b.say(stuck, "GET dead\r\nGET dead\r\n");
    b.say(healthy, "GET a\r\n");
    EXPECT_EQ(b.strategy->asked.size(), 2u) << "all that there is room for is under way";
    // Noticed only now, and told by nobody.
    b.strategy->nobody_leads = 2;
    b.world.run_for(milliseconds(100));
    ASSERT_EQ(b.strategy->asked.size(), 3u);
    b.say(healthy, "GET b\r\nGET c\r\n");
    EXPECT_EQ(b.strategy->asked.size(), 4u) << "two that will be answered are under way";
    for (const size_t at : {2, 3, 4, 0, 1})
        b.answer(at, kv::Reply::nil());
    EXPECT_EQ(healthy.received, "$-1\r\n$-1\r\n$-1\r\n");
}

TEST(RespDoor, ReadingRestsAtPipelineMaxAndGoesOnWithNothingLost) {
    Bench b({.pipeline_max = 4});
    auto& c = b.connect();
    std::string all;
    for (int i = 0; i < 10; ++i)
        all += "GET k" + std::to_string(i) + "\r\n";
    b.say(c, all);
    EXPECT_EQ(b.strategy->asked.size(), 4u);
    for (size_t i = 0; i < 10; ++i) {
        ASSERT_GT(b.strategy->asked.size(), i);
        EXPECT_EQ(b.strategy->asked[i].request.command.keys[0].str(), "k" + std::to_string(i));
        b.answer(i, kv::Reply::number(static_cast<int64_t>(i)));
    }
    EXPECT_TRUE(c.received.ends_with(":9\r\n"));
}

TEST(RespDoor, WhatAHalfClosedClientSentBeyondPipelineMaxIsStillDone) {
    Bench b({.pipeline_max = 2});
    auto& c = b.connect();
    b.on_client([&c] {
        c.connection->out().append(std::string_view("GET a\r\nGET b\r\nGET c\r\n"));
        c.connection->close_after_flush();
    });
    b.answer(0, kv::Reply::nil());
    b.answer(1, kv::Reply::nil());
    EXPECT_EQ(b.strategy->asked.size(), 3u);
}

TEST(RespDoor, WhoReadsItsRepliesSlowlyIsNotReadFrom) {
    Bench b({.unsent_bytes_max = 2 * 1024 * 1024});
    auto& c = b.connect();
    b.send(c, repeated("ECHO " + std::string(10'000, 'x') + "\r\n", 2000));
    for (int i = 0; i < 5; ++i) {
        c.connection->pause_reading(true);
        b.world.run_for(milliseconds(50));
        c.connection->pause_reading(false);
        b.world.run_for(microseconds(500));
    }
    EXPECT_GT(c.connection->unsent(), 10'000'000u) << "20 MB of requests were not all taken";
    b.world.run_for(seconds(10));
    EXPECT_EQ(c.received.size(), 2000 * (10'000 + 10));
}

TEST(RespDoor, LongPipelinesWaitWhileTheStoreIsBusyAndShortOnesDoNot) {
    Bench b;
    b.strategy->crowd = 150;
    auto &many = b.connect(), &one = b.connect();
    b.say(many, repeated("INCR n\r\n", 1000));
    size_t most = 0;
    for (size_t i = 0; i < b.strategy->asked.size(); ++i) {
        most = std::max(most, b.strategy->asked.size() - i);
        b.answer(i, kv::Reply::number(1));
    }
    EXPECT_EQ(b.strategy->asked.size(), 1000u);
    EXPECT_EQ(most, 150u);
    b.strategy->crowd = 0;
    b.say(one, "GET a\r\n");
    EXPECT_EQ(b.strategy->asked.size(), 1001u);
}

TEST(RespDoor, ConnectionsAreBounded) {
    Bench b({.connections_max = 1});
    b.connect();
    auto& second = b.connect();
    b.world.run_for(milliseconds(50));
    EXPECT_EQ(second.received, "-ERR max number of clients reached\r\n");
    EXPECT_TRUE(second.ended || second.closed);
}

TEST_F(RespConnection, AnAnswerThatComesAfterItsConnectionOrItsDoorIsDropped) {
    b.say(c, "GET a\r\nGET b\r\n");
    b.on_client([&] { c.connection.reset(); });
    b.answer(0, kv::Reply::nil());
    b.on_server([&] { b.door->reset(); });
    b.answer(1, kv::Reply::nil());
}

TEST_F(RespConnection, ADoorMayGoInTheTurnInWhichItsConnectionsEnd) {
    b.say(c, "GET a\r\n");
    b.say(c, "QUIT\r\n");
    b.on_server([&] {
        b.strategy->answer(0, kv::Reply::nil());  // ends the session
        b.door->reset();
    });
}

TEST_F(RespConnection, ARequestIdentityGoesWithItsCommand) {
    b.say(c,
          "ASTERIAS.REQUEST me 7 INCR n\r\nASTERIAS.REQUEST me 0 INCR n\r\nASTERIAS.REQUEST me 1 "
          "PING\r\n");
    ASSERT_EQ(b.strategy->asked.size(), 1u);
    EXPECT_EQ(b.strategy->asked[0].request.command.request.client.view(), "me");
    EXPECT_EQ(b.strategy->asked[0].request.command.request.sequence, 7u);
}

TEST(RespDoor, AKeyMayBeLongerThanAnyValue) {
    Bench b({.value_bytes_max = 1024});
    auto& c = b.connect();
    b.say(c, "*2\r\n$3\r\nGET\r\n$2000\r\n" + std::string(2000, 'k') + "\r\n");
    EXPECT_EQ(b.strategy->asked.size(), 1u);
    EXPECT_EQ(c.received, "");
}

TEST_F(RespConnection, RestoreNamesItselfWhereItsDeadlineCannotBe) {
    rdb::DumpBuilder value(rdb::Type::String);
    value.add({.value = "v"});
    const Bytes dump = value.payload();
    b.say(c, "*4\r\n$7\r\nRESTORE\r\n$1\r\nk\r\n$19\r\n9223372036854775807\r\n$" +
                 std::to_string(dump.size()) + "\r\n" + dump.str() + "\r\n");
    EXPECT_EQ(c.received, "-ERR invalid expire time in 'restore' command\r\n");
}

// SET of `size` bytes, but its last `missing`; and those.
std::pair<std::string, std::string> cut_set(size_t size, size_t missing) {
    const std::string all = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$" + std::to_string(size) + "\r\n" +
                            std::string(size, 'v') + "\r\n";
    return {all.substr(0, all.size() - missing), all.substr(all.size() - missing)};
}

TEST(RespDoor, UnfinishedRequestsOfAllAreBoundedAndEachEndsInTheEnd) {
    Bench b({.requests_bytes_max = 5'000'000});
    const Gauge& held = b.registry->gauge("asterias_resp_unfinished_bytes", "");
    const auto [most, rest] = cut_set(4'000'000, 1);
    std::vector<sim::Collector*> clients;
    int64_t peak = 0;
    for (int i = 0; i < 10; ++i) {
        clients.push_back(&b.connect());
        b.say(*clients.back(), most);
        peak = std::max(peak, held.value());
    }
    EXPECT_GT(peak, 4'000'000);
    EXPECT_LE(peak, 15'000'000) << "what is allowed, one more, and a read of each";
    b.say(b.connect(), "SET small " + std::string(1000, 'x') + "\r\n");
    EXPECT_EQ(b.strategy->asked.size(), 1u) << "small ones do not wait";
    for (auto* c : clients)
        b.send(*c, rest);
    b.world.run_for(seconds(1));
    EXPECT_EQ(b.strategy->asked.size(), 11u);
    EXPECT_EQ(held.value(), 0);
}

TEST(RespDoor, WhoHoldsUpOtherUnfinishedRequestsIsClosed) {
    Bench b({.requests_bytes_max = 300'000});
    const auto [most, rest] = cut_set(500'000, 1);
    auto &idle = b.connect(), &too = b.connect();
    b.say(idle, most);
    b.say(too, most);
    auto& whole = b.connect();
    b.say(whole, most + rest);
    EXPECT_EQ(b.strategy->asked.size(), 0u);
    b.world.run_for(seconds(5));
    EXPECT_EQ(b.strategy->asked.size(), 1u) << "in its turn";
    for (const auto* c : {&idle, &too})
        EXPECT_TRUE(c->received.starts_with("-ERR the request did not arrive")) << c->received;
    b.world.run_for(seconds(20));
    EXPECT_EQ((*b.door)->connections(), 1u);
}

}  // namespace
}  // namespace asterias::edge_resp::door_test
