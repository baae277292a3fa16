// edge/shared/door_test_bench.h: the fixture of the tests of doors. A door and its gateway run on
// the simulated host "s", the clients run on the host "c", and the test plays the store.
#pragma once

#include <gtest/gtest.h>

#include "edge/shared/door.h"
#include "edge/shared/gateway_test_bench.h"
#include "runtime/sim/test_support.h"

namespace asterias::edge {

// The real error contains the keyspace's name, so production code has no constant for it.
inline constexpr std::string_view kQuotaError =
    "OOM this write does not fit into keyspace k (bytes-max)";

inline constexpr std::string_view kLoadingError =
    "LOADING nothing was done: this keyspace is being restored from a backup";

// A guard that accepts the password "secret" for every user.
struct FakeGuard : Guard {
    DirectoryPtr users;  // if this is null, every client has to log in
    bool required() const override { return !users; }
    bool knows(const std::string&) const override { return false; }
    GiveUp check(port::Shard&, std::string, std::string, std::string password, Done done) override {
        done(password == "secret" ? Verdict::Right : Verdict::Wrong);
        return nullptr;
    }
    DirectoryPtr directory() const override { return users; }
    bool remembers(const std::string&, std::string_view password) const override {
        return password == "secret";
    }
};

struct KeptLog : LogSink {
    std::string all;
    void write(LogLevel, std::string_view, std::string text) override { all += text + "\n"; }
    bool enabled(LogLevel) const override { return true; }
};

// A fake store. `script` answers each command in the next turn. If unset, the test calls answer().
struct ScriptedStore : Played {
    explicit ScriptedStore(port::Shard& home) : shard(home) {}
    void execute(execute::Request request, execute::Completion done) override {
        Played::execute(std::move(request), std::move(done));
        if (!script) return;
        shard.post([this, i = asked.size() - 1] { answer(i, script(asked[i].request.command)); });
    }

    port::Shard& shard;
    std::function<kv::Reply(const kv::Command&)> script;
};

// Connects a new client on `guest` to a port of the host "s".
template <typename Client = sim::Collector>
Client& connect_to(uint16_t port, sim::World& world, sim::Host& guest) {
    auto& client = guest.own<Client>();
    auto& result = guest.own<sim::DialResult>();
    guest.scope().spawn("dial",
                        sim::dial_into(guest.shard(), {"s", port}, "", seconds(1), client, result));
    EXPECT_TRUE(world.run_until([&] { return result.done; }, seconds(1)));
    return client;
}

inline std::string repeated(std::string_view text, size_t times) {
    std::string all;
    while (times-- > 0)
        all += text;
    return all;
}

struct DoorBench : testing::Test {
    static constexpr uint16_t kPort = 7000;

    template <typename Settings>
    void open(std::unique_ptr<Door> (*make)(Gateway&, Settings), Settings settings = {}) {
        auto& gateway = host->own<Gateway>(host->shard(), store, about, gateway_options,
                                           host->own<Registry>(), Log(log, "t"));
        settings.address = {"s", kPort};
        door = host->own<std::unique_ptr<Door>>(make(gateway, std::move(settings))).get();
        ASSERT_TRUE(door->listen());
    }
    // Call this and forbid_all_names() before open(). Clients without a login are user "default".
    void add_user(const std::string& name, users::User user) {
        users::Table table;
        table.users[name] = std::move(user);
        guard.users = std::make_shared<Directory>(table, users::UserMap(), nullptr);
        gateway_options.guard = &guard;
    }
    // Allows clients to run every command, but denies access to all keys, queues and other names.
    void forbid_all_names() {
        add_user("default",
                 {.serial = 1, .enabled = true, .no_password = true, .selectors = {{{"+@all"}}}});
    }

    template <typename Client = sim::Collector>
    Client& connect() {
        return connect_to<Client>(kPort, world, *guest);
    }
    void say(sim::Collector& client, std::string text, Duration wait = milliseconds(50)) {
        guest->shard().post([&client, bytes = std::move(text)] {
            if (!client.closed) client.connection->out().append(bytes);
        });
        world.run_for(wait);
    }
    // Sends `request` on a new connection, and returns all that has arrived after `wait`.
    std::string response_to(std::string request, Duration wait = milliseconds(50)) {
        sim::Collector& client = connect();
        say(client, std::move(request), wait);
        return client.received;
    }

    FakeGuard guard;  // `guard` and `log` must outlive `world`
    KeptLog log;
    About about;
    Options gateway_options;
    sim::World world{1};
    sim::Host* host = sim::boot_host(world, world.add_node("s", {}));
    sim::Host* guest = sim::boot_host(world, world.add_node("c", {.authenticated = false}));
    ScriptedStore& store = host->own<ScriptedStore>(host->shard());
    Door* door = nullptr;
};

// Checks that `response` is an HTTP/1.1 response with this status, and contains `part`.
inline testing::AssertionResult is_http(const std::string& response, int status,
                                        std::string_view part = "") {
    const bool has_status = response.starts_with("HTTP/1.1 " + std::to_string(status));
    return testing::AssertionResult(has_status && response.contains(part)) << response;
}

}  // namespace asterias::edge
