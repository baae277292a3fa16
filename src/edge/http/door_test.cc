// The HTTP door over the simulated network.
#include "edge/http/door.h"

#include <gtest/gtest.h>

#include "edge/http/pages.h"
#include "edge/shared/door_test_bench.h"

namespace asterias::edge_http {
namespace {

using edge::is_http, edge::repeated;

struct Bench {
    explicit Bench(Options options = {}) {
        options.address = {"s", 80};
        Pages pages;
        pages.metrics = [this] {
            ++made;
            return metrics;
        };
        pages.status = [this] { return status_page(this); };
        pages.live = [this] { return checks_page(this, 1); };
        pages.ready = [this] { return checks_page(this, checks.size()); };
        door = &host->own<std::unique_ptr<Door>>(
            std::make_unique<Door>(host->shard(), options, Log(world.log(server), "t")));
        add_pages(**door, std::move(pages));
        (*door)->add({"/v1/*", "GET, POST", Rule::Order, std::bind_front(api_page, this)});
        (*door)->add({"/data", "GET, PUT", Rule::Data, std::bind_front(api_page, this)});
        EXPECT_TRUE((*door)->listen());
    }
    static port::Task<std::string> status_page(Bench* b) {
        ++b->statuses;
        b->most_at_once = std::max(b->most_at_once, ++b->at_once);
        co_await port::sleep(b->host->shard(), milliseconds(20));
        --b->at_once;
        co_return "{}";
    }
    static port::Task<std::vector<Check>> checks_page(Bench* b, size_t first) {
        co_return std::vector<Check>(b->checks.begin(),
                                     b->checks.begin() + static_cast<ptrdiff_t>(first));
    }
    static port::Task<Response> api_page(Bench* b, Request& request) {
        co_await port::sleep(b->host->shard(), milliseconds(20));
        b->asked.push_back({request, request.query, request.body});
        co_return b->api_reply;
    }
    sim::Collector& connect() { return edge::connect_to(80, world, *guest); }
    void send(sim::Collector& c, std::string text, Duration wait = milliseconds(200)) {
        guest->shard().post([&c, text] { c.connection->out().append(text); });
        world.run_for(wait);
    }
    sim::Collector& ask(std::string text) {
        auto& c = connect();
        send(c, std::move(text));
        return c;
    }

    sim::World world{1};
    sim::NodeIndex server = world.add_node("s", {}), client = world.add_node("c", {});
    sim::Host *host = sim::boot_host(world, server), *guest = sim::boot_host(world, client);
    std::unique_ptr<Door>* door;
    std::string metrics = "m 1\n";
    std::vector<Check> checks{{"loops", ""}, {"disk", ""}, {"keyspaces", ""}};
    int made = 0, statuses = 0, at_once = 0, most_at_once = 0;
    std::vector<Request> asked;
    Response api_reply = json_response("{}");
};

struct HttpDoor : testing::Test {
    Bench b;
};

size_t count(const std::string& text, std::string_view what) {
    size_t n = 0;
    for (size_t at = 0; (at = text.find(what, at)) != std::string::npos; ++at)
        ++n;
    return n;
}

TEST_F(HttpDoor, PipelinedRequestsAreAnsweredInOrderAlsoBehindAPageThatTakesTime) {
    auto& c = b.ask(
        "GET /metrics HTTP/1.1\r\nHost: s\r\n\r\nGET /status HTTP/1.1\r\nHost: s\r\n\r\n"
        "GET /health HTTP/1.1\r\nHost: s\r\n\r\n");
    EXPECT_EQ(count(c.received, "HTTP/1.1 200 OK"), 3u);
    EXPECT_LT(c.received.find("m 1\n"), c.received.find("{}\n"));
    EXPECT_LT(c.received.find("{}\n"), c.received.find("ok\n"));
    EXPECT_FALSE(c.ended || c.closed) << "kept alive";
}

TEST_F(HttpDoor, HeadSendsTheHeadOnly) {
    auto& c = b.ask("HEAD /metrics HTTP/1.1\r\nHost: s\r\n\r\n");
    EXPECT_NE(c.received.find("Content-Length: 4\r\n"), std::string::npos);
    EXPECT_TRUE(c.received.ends_with("\r\n\r\n"));
}

TEST(HttpRequests, WhatItDoesNotUnderstandIsRefusedAndTheConnectionClosed) {
    const std::pair<const char*, const char*> cases[] = {
        {"nonsense\r\n\r\n", "400"},
        {"GET /metrics HTTP/1.1\r\n\r\n", "400"},  // no Host
        {"GET /metrics HTTP/1.1\r\nHost : s\r\n\r\n", "400"},
        {"GET /metrics HTTP/2.0\r\nHost: s\r\n\r\n", "505"},
        {"POST /metrics HTTP/1.1\r\nHost: s\r\n\r\n", "405"},
        {"GET /status HTTP/1.1\r\nHost: s\r\nContent-Length: 3\r\n\r\nabc", "413"},
        {"GET /status HTTP/1.1\r\nHost: s\r\nTransfer-Encoding: chunked\r\n\r\n", "413"},
    };
    for (const auto& [request, code] : cases) {
        Bench b;
        auto& c = b.ask(request);
        EXPECT_TRUE(c.received.starts_with(std::string("HTTP/1.1 ") + code)) << c.received;
        EXPECT_TRUE(c.ended || c.closed);
    }
}

TEST_F(HttpDoor, AHeadWithoutAnEndIsRefusedAtItsBound) {
    auto& c = b.ask("GET / HTTP/1.1\r\nX: " + std::string(17 * 1024, 'x'));
    EXPECT_TRUE(is_http(c.received, 431));
    EXPECT_TRUE(c.ended || c.closed);
}

TEST(HttpRequests, BytesThatCanBeNoRequestAreRefusedAtOnce) {
    for (const std::string bytes :
         {"\x16\x03\x01", "\rG", "\n", " GET", "GET / HTTP/1.1\n", "GET /\x01", "GE\xc3\xa4",
          "GET / HTTP/1.1\r\nHost: s\n", "GET / HTTP/1.1\rX", "*3\r\n", "GET /\r\n"}) {
        Bench b;
        auto& c = b.ask(bytes);
        EXPECT_TRUE(is_http(c.received, 400)) << bytes;
        EXPECT_TRUE(c.ended || c.closed) << bytes;
    }
}

TEST_F(HttpDoor, ARequestThatDoesNotEndInTimeIsRefusedHoweverItTrickles) {
    auto& c = b.ask("GET /metrics HTTP/1.1\r\nHost: s\r\n\r\nGET /me");
    ASSERT_TRUE(c.received.starts_with("HTTP/1.1 200"));
    for (int i = 0; i < 9; ++i) {
        b.world.run_for(seconds(1));
        b.guest->shard().post([&c] { c.connection->out().append(std::string_view("t")); });
    }
    b.world.run_for(milliseconds(100));
    EXPECT_FALSE(c.ended || c.closed) << "its time is not over";
    c.received.clear();
    b.world.run_for(seconds(1));
    EXPECT_TRUE(c.received.starts_with("HTTP/1.1 408 Request Timeout\r\n")) << c.received;
    EXPECT_TRUE(c.ended || c.closed);
}

TEST_F(HttpDoor, AConnectionBetweenRequestsIsKeptForItsTimeAndThenClosed) {
    for (const char* before : {"", "GET /status HTTP/1.1\r\nHost: s\r\n\r\n",
                               "GET /status HTTP/1.1\r\nHost: s\r\n\r\n\r\n"}) {
        auto& c = b.ask(before);
        c.received.clear();
        b.world.run_for(seconds(119));
        EXPECT_FALSE(c.ended || c.closed) << before;
        b.world.run_for(seconds(2));
        EXPECT_TRUE(c.ended || c.closed) << before;
        EXPECT_EQ(c.received, "") << "nothing was asked";
    }
}

TEST(HttpRequests, KeepAliveIsWhatTheVersionAndTheClientSay) {
    for (const auto& [head, kept] :
         {std::pair{"GET /health HTTP/1.1\r\nHost: s\r\nConnection: close\r\n\r\n", false},
          {"GET /health HTTP/1.0\r\n\r\n", false},
          {"GET /health HTTP/1.0\r\nConnection: keep-alive\r\n\r\n", true}}) {
        Bench b;
        auto& c = b.ask(head);
        EXPECT_EQ(!(c.ended || c.closed), kept) << head;
        // A client of HTTP/1.0 waits for the end unless it is told.
        EXPECT_TRUE(
            c.received.contains(kept ? "\r\nConnection: keep-alive\r\n" : "Connection: close"))
            << c.received;
    }
}

// Code and body of a page.
std::string told(Bench& b, const std::string& path) {
    const std::string all = b.ask("GET " + path + " HTTP/1.1\r\nHost: s\r\n\r\n").received;
    return all.substr(9, 3) + " " + all.substr(all.find("\r\n\r\n") + 4);
}

TEST_F(HttpDoor, APageMayBeAskedForByItsWholeAddress) {
    EXPECT_TRUE(told(b, "http://s:80/metrics").starts_with("200 ")) << "as proxies do";
    EXPECT_TRUE(told(b, "HTTP://s/readyz?verbose").starts_with("200 [+]"));
    EXPECT_TRUE(told(b, "http://s").starts_with("404 "));
}

TEST_F(HttpDoor, EachCodeHasItsReason) {
    b.api_reply.code = 504;
    EXPECT_TRUE(b.ask("GET /v1/x HTTP/1.1\r\nHost: s\r\n\r\n")
                    .received.starts_with("HTTP/1.1 504 Gateway Timeout\r\n"));
}

TEST_F(HttpDoor, ANodeThatIsNotReadyListsItsChecksAndIsAliveAllTheSame) {
    b.checks[2].trouble = "default: no leader";
    const std::string list =
        "[+]loops ok\n[+]disk ok\n[-]keyspaces failed: default: no leader\nreadyz check failed\n";
    EXPECT_EQ(told(b, "/readyz"), "503 " + list);
    EXPECT_EQ(told(b, "/health"), "503 " + list);
    EXPECT_EQ(told(b, "/livez"), "200 ok\n");
    b.checks[0].trouble = "shard 0";
    EXPECT_EQ(told(b, "/livez"), "503 [-]loops failed: shard 0\nlivez check failed\n");
}

TEST_F(HttpDoor, ChecksAreListedOnRequestAndCanBeLeftOut) {
    EXPECT_EQ(told(b, "/readyz"), "200 ok\n");
    EXPECT_EQ(told(b, "/livez?verbose"), "200 [+]loops ok\nok\n");
    b.checks[1].trouble = "full";
    b.checks[2].trouble = "default: no leader";
    EXPECT_TRUE(told(b, "/readyz?exclude=disk").starts_with("503 "));
    EXPECT_EQ(told(b, "/readyz?exclude=disk&exclude=keyspaces"), "200 ok\n");
    EXPECT_EQ(told(b, "/readyz?exclude=disk&verbose&exclude=keyspaces&exclude=dsk"),
              "200 [+]loops ok\n[-]disk failed: full (excluded)\n"
              "[-]keyspaces failed: default: no leader (excluded)\n"
              "there is no check 'dsk' to exclude\nok\n");
    EXPECT_TRUE(told(b, "/readyz?exclude=%4").starts_with("400 "));
}

TEST_F(HttpDoor, AQueryIsDecodedAndAnsweredInOrder) {
    b.api_reply = json_response("[1]", 409);
    auto& c = b.ask(
        "POST /v1/replica?op=add&keyspace=a%20b%2Bc+d&node=4&&node=5&empty= HTTP/1.1\r\nHost: s\r\n"
        "asterias-command: 1\r\n\r\nGET /v1/why HTTP/1.1\r\nHost: s\r\n\r\n"
        "GET /metrics HTTP/1.1\r\nHost: s\r\n\r\n");
    ASSERT_EQ(b.asked.size(), 2u);
    EXPECT_TRUE(b.asked[0].changes());
    EXPECT_EQ(b.asked[0].path, "/v1/replica");
    EXPECT_EQ(b.asked[0].query["keyspace"], "a b+c d");
    EXPECT_EQ(b.asked[0].query["node"], "5");
    EXPECT_FALSE(b.asked[1].changes());
    EXPECT_EQ(count(c.received, "HTTP/1.1 409 Conflict"), 2u);
    EXPECT_TRUE(c.received.ends_with("m 1\n"));
    EXPECT_FALSE(c.ended || c.closed);
}

TEST_F(HttpDoor, APostIsACommandOnlyWithTheHeaderThatNoBrowserSends) {
    auto& c = b.ask("POST /v1/replica?op=remove HTTP/1.1\r\nHost: s\r\nContent-Length: 0\r\n\r\n");
    EXPECT_TRUE(is_http(c.received, 403));
    EXPECT_TRUE(b.asked.empty());
    // A page whose own name was turned to this address may send any header, but not drop Origin.
    auto& page = b.ask(
        "POST /v1/replica?op=remove HTTP/1.1\r\nHost: evil.example\r\nAsterias-Command: 1\r\n"
        "Origin: http://evil.example\r\nContent-Length: 0\r\n\r\n");
    EXPECT_TRUE(is_http(page.received, 403));
    EXPECT_TRUE(b.asked.empty());
    for (const char* query : {"%", "a=%4", "a=%zz"})
        EXPECT_TRUE(told(b, "/v1/why?" + std::string(query)).starts_with("400 ")) << query;
    EXPECT_TRUE(b.asked.empty());
}

TEST_F(HttpDoor, WhoDoesNotReadItsPagesIsNotReadFrom) {
    b.metrics = std::string(100'000, 'm');
    auto& c = b.connect();
    c.connection->pause_reading(true);
    b.send(c, repeated("GET /metrics HTTP/1.1\r\nHost: s\r\n\r\n", 1000), seconds(1));
    EXPECT_LT(b.made, 50) << "100 MB of pages wait in memory";
    c.connection->pause_reading(false);
    b.world.run_until([&] { return c.received.size() > 1000 * 100'000u; }, seconds(60));
    b.world.run_for(seconds(1));
    EXPECT_EQ(count(c.received, "HTTP/1.1 200 OK"), 1000u);
}

TEST_F(HttpDoor, WhoGoesOnAskingDoesNotKeepTheDoorFromClosing) {
    const std::string all = repeated("GET /status HTTP/1.1\r\nHost: s\r\n\r\n", 100);
    // Of two connections one always waits for a page.
    for (int i = 0; i < 2; ++i)
        b.send(b.connect(), all, milliseconds(10));
    bool closed = false;
    const auto close = [](Door* door, bool* out) -> port::Task<> {
        co_await door->close();
        *out = true;
    };
    b.host->shard().post([&] { b.host->scope().spawn("close", close(b.door->get(), &closed)); });
    b.world.run_for(milliseconds(200));
    EXPECT_TRUE(closed);
    b.world.run_for(seconds(5));
}

TEST_F(HttpDoor, TheDoorMayGoInTheTurnInWhichAConnectionEnds) {
    auto& c = b.connect();
    b.world.run_for(milliseconds(10));
    b.guest->shard().post([&c] { c.connection.reset(); });
    for (int i = 0; i < 2000 && (*b.door); ++i) {
        b.world.step();
        if (i == 3) b.host->shard().post([&] { b.door->reset(); });
    }
}

// However many ask: each page is made once at a time, and nobody gets one that was begun before it
// asked.
TEST_F(HttpDoor, ManyWhoAskForAPageThatTakesTimeShareTheNext) {
    std::vector<sim::Collector*> clients;
    for (int i = 0; i < 50; ++i)
        clients.push_back(&b.connect());
    for (auto* c : clients)
        b.guest->shard().post(
            [c] { c->connection->out().append("GET /status HTTP/1.1\r\nHost: h\r\n\r\n"); });
    b.world.run_for(milliseconds(200));
    for (auto* c : clients)
        EXPECT_TRUE(c->received.starts_with("HTTP/1.1 200 OK\r\n")) << c->received;
    EXPECT_EQ(b.most_at_once, 1);
    EXPECT_LE(b.statuses, 3);
}

constexpr size_t kMiB = 1024 * 1024;

std::string head_of(const std::string& request, const std::string& fields = "") {
    return request + " HTTP/1.1\r\nHost: localhost\r\n" + fields + "\r\n";
}
std::string put_of(size_t bytes, size_t sent) {
    return head_of("PUT /data", "Content-Length: " + std::to_string(bytes) + "\r\n") +
           std::string(sent, 'b');
}
std::string status_of(const sim::Collector& c) { return c.received.substr(9, 3); }

TEST_F(HttpDoor, AClientThatExpectsItIsToldToSendItsBody) {
    auto& c = b.ask(head_of("PUT /data", "Content-Length: 2\r\nExpect: 100-continue\r\n"));
    EXPECT_EQ(c.received, "HTTP/1.1 100 Continue\r\n\r\n");
    b.send(c, "hi" + put_of(1, 1));
    ASSERT_EQ(b.asked.size(), 2u);
    EXPECT_EQ(b.asked[0].body.str() + b.asked[1].body.str(), "hib");
}

TEST_F(HttpDoor, ALargeBodyMayTakeLongIfItKeepsComing) {
    auto& c = b.ask(put_of(kMiB, 0));
    for (int i = 0; i < 4; ++i) {
        b.world.run_for(seconds(8));
        b.send(c, std::string(kMiB / 4, 'b'));
    }
    EXPECT_EQ(status_of(c), "200");
}

TEST(HttpLimits, UnfinishedBodiesKeepOutOnlyLargeOnesAndOnlyForAWhile) {
    Bench b({.buffers_bytes_max = kMiB});
    auto& slow = b.ask(put_of(2 * kMiB, kMiB));
    EXPECT_EQ(status_of(b.ask(put_of(100'000, 100'000))), "503");
    EXPECT_EQ(status_of(b.ask(put_of(100, 100))), "200");
    b.world.run_for(seconds(10));
    EXPECT_EQ(status_of(slow), "408");
    EXPECT_EQ(status_of(b.ask(put_of(100'000, 100'000))), "200");
}

TEST(HttpLimits, UnreadAnswersKeepOutLargeOnesUntilTheirClientIsDisconnected) {
    Bench b({.buffers_bytes_max = kMiB});
    b.api_reply.body = Bytes::copy(std::string(8 * kMiB, 'a'));
    auto& deaf = b.connect();
    deaf.connection->pause_reading(true);
    b.send(deaf, head_of("GET /data"));
    EXPECT_EQ(status_of(b.ask(head_of("GET /data"))), "503");
    b.api_reply.took_effect = true;
    EXPECT_EQ(status_of(b.ask(head_of("PUT /data"))), "504");
    b.world.run_for(seconds(11));
    EXPECT_EQ(status_of(b.ask(head_of("GET /data"))), "200");
}

TEST_F(HttpDoor, AViewerThatDoesNotReadIsCutOffAndTheOthersMissNothing) {
    Events& events = (*b.door)->events();
    events.on_viewer([] { return event_text("first", "a\nb"); });
    auto& reader = b.ask(head_of("GET /v1/events"));
    EXPECT_TRUE(reader.received.ends_with("event: first\ndata: a\ndata: b\n\n\r\n"));
    b.ask(head_of("GET /v1/events")).connection->pause_reading(true);
    EXPECT_EQ(events.viewers(), 2u);
    for (int i = 0; i < 100; ++i) {
        b.host->shard().post([&] { events.publish("next", std::string(100'000, 'x')); });
        b.world.run_for(seconds(1));
    }
    EXPECT_EQ(events.viewers(), 1u);
    EXPECT_EQ(count(reader.received, "event: next\n"), 100u);
    b.guest->shard().post([&] { reader.connection.reset(); });
    b.world.run_for(seconds(1));
    EXPECT_EQ(events.viewers(), 0u);
}

TEST(HttpLimits, ViewersLeaveRoomForProbes) {
    Bench b({.connections_max = 2});
    EXPECT_EQ(status_of(b.ask(head_of("GET /v1/events"))), "200");
    EXPECT_EQ(status_of(b.ask(head_of("GET /v1/events"))), "503");
    EXPECT_EQ(told(b, "/livez"), "200 ok\n");
    EXPECT_EQ((*b.door)->events().viewers(), 1u);
}

TEST(HttpRequests, HttpOpenSaysWhichOfTheOlderRoutesAreProtected) {
    for (const auto& [open, wanted] : {std::pair{"orders", "200 200 200 200 403 "},
                                       {"status", "200 200 200 403 403 "},
                                       {"probes", "200 403 403 403 403 "},
                                       {"none", "403 403 403 403 403 "}}) {
        Bench b({.plain = [] { return Plain::Loopback; }, .open = open});
        std::string found;
        for (const char* request :
             {"GET /metrics", "GET /status", "GET /v1/x", "POST /v1/x", "GET /data"})
            found += status_of(b.ask(head_of(request, "Asterias-Command: 1\r\n"))) + " ";
        EXPECT_EQ(found, wanted) << open;
    }
}

}  // namespace
}  // namespace asterias::edge_http
