// edge/resp/door_test_bench.h: the Redis door over the simulated network, in front of a strategy
// that the test plays.
#pragma once

#include <gtest/gtest.h>

#include "edge/resp/door.h"
#include "edge/shared/gateway_test_bench.h"
#include "runtime/sim/test_support.h"

namespace asterias::edge_resp {

using edge::About, edge::FakeMessages, edge::Options, edge::Played;

// A door that listens, with its gateway.
struct Opened {
    Opened(sim::Host& host, execute::Strategy& strategy, About about, Options options,
           Registry& registry, const Log& log, uint16_t port = 6379)
        : gateway(host.shard(), strategy, std::move(about), options, registry, log),
          door(gateway, {{"s", port}}) {
        gateway.on_tuned = [this] { door.tune(); };
        EXPECT_TRUE(door.listen());
    }
    size_t connections() const { return door.connections(); }

    edge::Gateway gateway;
    Door door;
};

struct Bench {
    explicit Bench(Options options = {}, uint64_t seed = 1) : world(seed) {
        server = world.add_node("s", {});
        client = world.add_node("c", {});
        host = sim::boot_host(world, server);
        guest = sim::boot_host(world, client);
        strategy = &host->own<Played>();
        About about;
        about.messages = messages;
        options.drain_timeout = seconds(5);
        registry = &host->own<Registry>();
        door = &host->own<std::unique_ptr<Opened>>(std::make_unique<Opened>(
            *host, *strategy, about, options, *registry, Log(world.log(server), "t")));
    }
    void close_door(bool& closed) {
        const auto close = [](Door* closing, bool* done) -> port::Task<> {
            co_await closing->close();
            *done = true;
        };
        host->scope().spawn("close", close(&(*door)->door, &closed));
    }
    sim::Collector& connect() {
        auto& c = guest->own<sim::Collector>();
        auto& result = guest->own<sim::DialResult>();
        guest->scope().spawn(
            "dial", sim::dial_into(guest->shard(), {"s", 6379}, "", seconds(1), c, result));
        EXPECT_TRUE(world.run_until([&] { return result.done; }, seconds(1)));
        return c;
    }
    void say(sim::Collector& c, std::string text) {
        guest->shard().post([&c, text] { c.connection->out().append(text); });
        world.run_for(milliseconds(50));
    }
    void answer(size_t i, kv::Reply reply) {
        host->shard().post(
            [this, i, r = std::move(reply)]() mutable { strategy->answer(i, std::move(r)); });
        world.run_for(milliseconds(50));
    }

    FakeMessages heard;  // outlives the door, which the world holds
    FakeMessages* messages = &heard;
    sim::World world;
    sim::NodeIndex server, client;
    sim::Host *host, *guest;
    Played* strategy;
    Registry* registry;
    std::unique_ptr<Opened>* door;
};

}  // namespace asterias::edge_resp
