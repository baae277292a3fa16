// edge/resp/door_test_bench.h: the Redis door over the simulated network, in front of a strategy
// that the test plays.
#pragma once

#include <gtest/gtest.h>

#include "edge/resp/door.h"
#include "edge/shared/door_test_bench.h"

namespace asterias::edge_resp {

using edge::About, edge::FakeMessages, edge::list_of, edge::Options, edge::Played, edge::repeated;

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
    // `store` and `sink`, if given, replace `strategy` and the log of the world.
    explicit Bench(Options options = {}, execute::Strategy* store = nullptr,
                   LogSink* sink = nullptr) {
        options.drain_timeout = seconds(5);
        door = &host->own<std::unique_ptr<Opened>>(std::make_unique<Opened>(
            *host, store ? *store : *strategy, About{.messages = messages}, options, *registry,
            Log(sink ? *sink : world.log(server), "t")));
    }
    void close_door(bool& closed) {
        const auto close = [](Door* closing, bool* done) -> port::Task<> {
            co_await closing->close();
            *done = true;
        };
        host->scope().spawn("close", close(&(*door)->door, &closed));
    }
    sim::Collector& connect(uint16_t port = 6379) { return edge::connect_to(port, world, *guest); }
    void on_server(port::Callback action) {
        host->shard().post(std::move(action));
        world.run_for(kMoment);
    }
    void on_client(port::Callback action) {
        guest->shard().post(std::move(action));
        world.run_for(kMoment);
    }
    // Sends `text` in the next turn of the client. No time passes.
    void send(sim::Collector& c, std::string text) {
        guest->shard().post([&c, text] { c.connection->out().append(text); });
    }
    // Sends `text`, and returns the bytes that `c` receives during `wait`.
    std::string say(sim::Collector& c, std::string text, Duration wait = kMoment) {
        const size_t before = c.received.size();
        send(c, std::move(text));
        world.run_for(wait);
        return c.received.substr(before);
    }
    // Like say(), but first discards what `c` has received.
    std::string say_anew(sim::Collector& c, std::string text) {
        c.received.clear();
        return say(c, std::move(text));
    }
    void answer(size_t i, kv::Reply reply) {
        on_server([&] { strategy->answer(i, std::move(reply)); });
    }

    static constexpr Duration kMoment = milliseconds(50);
    FakeMessages heard;  // outlives the door, which the world holds
    FakeMessages* messages = &heard;
    sim::World world{1};
    sim::NodeIndex server = world.add_node("s", {}), client = world.add_node("c", {});
    sim::Host *host = sim::boot_host(world, server), *guest = sim::boot_host(world, client);
    Played* strategy = &host->own<Played>();
    Registry* registry = &host->own<Registry>();
    std::unique_ptr<Opened>* door;
};

// The fixture of tests that begin with one connected client.
struct OneClient : testing::Test {
    std::string say(const std::string& text) { return b.say_anew(c, text); }
    // Answers the command number `i`, and returns what the client receives.
    std::string answer(size_t i, kv::Reply reply) {
        c.received.clear();
        b.answer(i, std::move(reply));
        return c.received;
    }
    size_t asked() const { return b.strategy->asked.size(); }

    Bench b;
    sim::Collector& c = b.connect();
};

}  // namespace asterias::edge_resp
