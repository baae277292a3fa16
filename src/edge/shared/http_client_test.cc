#include "edge/shared/http_client.h"

#include <gtest/gtest.h>

#include "runtime/sim/test_support.h"

namespace asterias::edge::http_client_test {

struct HttpClientTest : testing::Test {
    HttpClientTest() : client(pair.host_a->own<std::optional<HttpClient>>()) {}

    port::Task<> exchange(HttpClient::Request request) {
        port::Shard& shard = pair.host_a->shard();
        if (!client) {
            const port::Address server{"b", 7};
            auto connection = co_await shard.net().connect(server, "", seconds(1));
            client.emplace(shard, std::move(connection.value()));
        }
        response = co_await client->send(std::move(request));
    }
    void send(bool restarts_timeout = false) {
        response.reset();
        pair.host_a->shard().post([this, restarts_timeout] {
            pair.host_a->scope().spawn("exchange",
                                       exchange({.target = "/x",
                                                 .headers = {{"Host", "b"}},
                                                 .body = Bytes::copy("hi"),
                                                 .limits = {.total_bytes = 100},
                                                 .timeout = seconds(3),
                                                 .restarts_timeout = restarts_timeout}));
        });
        pair.world.run_for(seconds(1));
    }
    void answer(std::string text) {
        pair.say(pair.host_b, pair.server, std::move(text));
        pair.world.run_for(seconds(1));
    }
    void answer_slowly() {
        for (const char* piece : {"HTTP/1.1 200 OK\r\n", "Content-Length: 2\r\n\r\n", "o", "k"})
            answer(piece);
    }

    sim::Pair pair{1};
    std::optional<HttpClient>& client;
    std::optional<http::Response> response;
};

TEST_F(HttpClientTest, KeepsItsConnectionUntilBytesAnswerNoRequest) {
    const std::string request = "POST /x HTTP/1.1\r\nHost: b\r\nContent-Length: 2\r\n\r\nhi";
    send();
    answer("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok");
    EXPECT_EQ(response.value().body.view(), "ok");
    send();
    answer("HTTP/1.1 204 No Content\r\n\r\nmore");
    EXPECT_EQ(response.value().status, 204);
    send();
    EXPECT_EQ(response.value().failure.value().code, Errc::Closed);
    EXPECT_EQ(pair.server->received, request + request);
}

TEST_F(HttpClientTest, TheTimeoutRestartsOnlyOnRequest) {
    send(/*restarts_timeout=*/true);
    answer_slowly();
    EXPECT_FALSE(response.value().failure);
    send();
    answer("HTTP/1.1 200 OK\r\n");
    answer("Content-Length: 2\r\n\r\n");
    pair.world.run_for(milliseconds(500));
    EXPECT_EQ(response.value().failure.value().code, Errc::Timeout);
    EXPECT_EQ(response.value().status, 200);
    EXPECT_FALSE(client->is_reusable());
}

TEST_F(HttpClientTest, ACancelEndsTheRequestAndTheConnection) {
    send();
    pair.host_a->shard().post([this] { client->cancel(); });
    pair.world.run_for(seconds(1));
    EXPECT_EQ(response.value().failure.value().code, Errc::Cancelled);
    EXPECT_TRUE(pair.server->ended || pair.server->closed);
}

}  // namespace asterias::edge::http_client_test
