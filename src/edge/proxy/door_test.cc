// Tests the proxy's timeouts, and what a client receives when the service or the store fails.
#include "edge/proxy/door.h"

#include <gtest/gtest.h>

#include "edge/shared/door_test_bench.h"
#include "facet/route/rules.h"
#include "service/names/view.h"

namespace asterias::edge_proxy::door_test {
namespace {

using edge::is_http;

constexpr char kInstance[] = "192.0.2.7";  // the name of a simulated host
constexpr std::string_view kNotDone = "nothing was done", kInDoubt = "may have run";

std::string request(const std::string& method, const std::string& headers = "") {
    return method + " / HTTP/1.1\r\nHost: shop\r\n" + headers + "\r\n";
}

// The one instance of the service "web". It answers each request with `response`.
struct Instance : sim::Collector {
    port::Consumed on_data(const Bytes& available) override {
        ++requests;
        connection->out().append(std::string_view(response));
        if (hangs_up) connection->close_after_flush();
        return {available.size(), 0};
    }

    std::string response = "HTTP/1.1 204 No Content\r\n\r\n";
    bool hangs_up = false;
    size_t requests = 0;
};

struct ProxyDoorTest : edge::DoorBench {
    // Opens the door with one route. `members` is appended to the route's JSON object.
    void begin(const std::string& members = "") {
        auto& shared = host->own<names::SharedCopy>();
        shared.write([&](names::Copy& copy) {
            copy.check_networks = names::Networks::parse(kInstance, false).value();
            copy.directory.apply(
                names::Instance{"one", "web", names::Ip::parse(kInstance).value(), 80});
            copy.directory.apply(names::Rule{route::key_of(route::Kind::Route, "shop"),
                                             R"({"service":"web")" + members + "}"});
        });
        about.names = &host->own<names::View>(host->shard(), shared, [] {});
        open(make_door);
    }

    sim::Host* machine = sim::boot_host(world, world.add_node(kInstance, {}));
    Instance& instance = machine->own<Instance>();
    std::unique_ptr<port::Listener>& listener = machine->own<std::unique_ptr<port::Listener>>(
        machine->shard()
            .net()
            .listen({kInstance, 80}, std::bind_front(&Instance::take, &instance))
            .value());
};

TEST_F(ProxyDoorTest, AnInstanceThatCannotBeReachedHasCertainlyDoneNothing) {
    begin();
    listener.reset();
    EXPECT_TRUE(is_http(response_to(request("POST"), seconds(1)), 502, kNotDone));
}

TEST_F(ProxyDoorTest, APostWhoseConnectionBreaksIsInDoubtAndIsNotRepeated) {
    begin();
    instance.response = "";
    instance.hangs_up = true;
    EXPECT_TRUE(is_http(response_to(request("POST"), seconds(1)), 502, kInDoubt));
    EXPECT_EQ(instance.requests, 1u);
}

TEST_F(ProxyDoorTest, ASilentInstanceTimesOutAndLeavesTheOutcomeOpen) {
    begin();
    instance.response = "";
    auto& client = connect();
    say(client, request("POST"), route::Policy().timeout - seconds(1));
    EXPECT_EQ(client.received, "");
    world.run_for(seconds(2));
    EXPECT_TRUE(is_http(client.received, 504, kInDoubt));
}

TEST_F(ProxyDoorTest, AResponseThatStallsIsBrokenOffWithoutItsLastChunk) {
    begin();
    instance.response = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n";
    auto& client = connect();
    say(client, request("GET"), route::Policy().idle_timeout - seconds(1));
    EXPECT_EQ(door->connections(), 2u);
    world.run_for(seconds(2));
    EXPECT_EQ(door->connections(), 0u);
    EXPECT_TRUE(client.received.ends_with("ab\r\n")) << client.received;
}

TEST_F(ProxyDoorTest, TheNodeCountsARateLimitItselfAfterAnyErrorOfTheStore) {
    begin(R"(,"limit":[{"by":"header:x-tenant","calls":1,"per":"60s"}])");
    int tenant = 0;
    for (const std::string_view error :
         {execute::kClusterDown, execute::kUnknown, std::string_view(execute::kDiskFull)}) {
        store.script = [error](const kv::Command&) { return kv::Reply::error(error); };
        const size_t before = store.asked.size();
        const std::string get = request("GET", "X-Tenant: " + std::to_string(++tenant) + "\r\n");
        EXPECT_TRUE(is_http(response_to(get, seconds(1)), 204)) << error;
        EXPECT_TRUE(is_http(response_to(get, seconds(1)), 429, "Retry-After")) << error;
        EXPECT_GT(store.asked.size(), before);
    }
    EXPECT_EQ(instance.requests, 3u);
}

TEST_F(ProxyDoorTest, ARequestWithoutTheRightDoesNotReachTheInstance) {
    add_user("bob", {.serial = 1, .enabled = true, .passwords = {"hash"}});
    begin(R"(,"login":true)");
    EXPECT_TRUE(is_http(response_to(request("GET")), 401));
    const std::string as_bob = "Authorization: Basic Ym9iOnNlY3JldA==\r\n";  // bob:secret
    EXPECT_TRUE(is_http(response_to(request("GET", as_bob)), 403, "no right"));
    EXPECT_EQ(instance.requests, 0u);
}

TEST_F(ProxyDoorTest, AnUnfinishedHeadTimesOutAlthoughBytesArrive) {
    begin();
    auto& client = connect();
    say(client, "GET / HTTP/1.1\r\n", Options().request_timeout - seconds(1));
    EXPECT_EQ(client.received, "");
    say(client, "Host: shop\r\n", seconds(2));
    EXPECT_TRUE(is_http(client.received, 408));
}

}  // namespace
}  // namespace asterias::edge_proxy::door_test
