#include <gtest/gtest.h>

#include "base/prng.h"
#include "facet/job/job_test_bench.h"

namespace asterias::job {
namespace {

using enum resp::CommandId;

// Nodes that obey the store, lose replies, and die. The model knows which copies really run.
struct Model {
    struct Node {
        Exchange sent;
        std::map<uint64_t, std::string> running{};  // by ticket
    };
    Bench bench;
    std::vector<Node> nodes{{session_of(1, 1)}, {session_of(2, 2)}, {session_of(3, 3)}};
    std::map<std::string, size_t> starts;
    std::vector<std::string> names;

    void talk(Node& node, bool hears) {
        const JobAssignments given = bench.exchange(node.sent);
        if (!hears) return;
        std::erase_if(node.sent.reports, [&](const Report& report) {
            return std::ranges::count(given.orders, report.ticket, &Order::ticket) == 0;
        });
        for (const Order& order : given.orders) {
            if (order.stop != Stop::No) end(node, order.ticket);
            if (order.spec.empty()) continue;
            const std::string who = order.name + " " + std::to_string(order.copy);
            EXPECT_TRUE(++starts[who] == 1 || who.starts_with("kept")) << who;
            for (const Node& other : nodes)
                for (const auto& [ticket, runs] : other.running)
                    EXPECT_NE(runs, who);
            node.running[order.ticket] = who;
            node.sent.reports.push_back(
                {order.ticket, Phase::Running, {}, 0, {{false, Bytes::literal("x")}}});
        }
        EXPECT_LE(node.running.size(), node.sent.offer.copies);
    }
    static void end(Node& node, uint64_t ticket) {
        node.running.erase(ticket);
        for (Report& report : node.sent.reports) {
            if (report.ticket != ticket) continue;
            report.phase = Phase::Ended;
            report.exit_code = 0;
        }
    }
    void start(bool restarts, uint64_t copies) {
        names.push_back((restarts ? "kept" : "once") + std::to_string(names.size()));
        const Spec spec{.command = {"true"},
                        .demand = {.copies = copies, .restarts = restarts},
                        .is_parallel = !restarts && names.size() % 2 == 0};
        EXPECT_EQ(kv::shown(bench.run(JobRun, {names.back(), json_of(spec)})), "OK");
    }
    void step(Prng& prng, uint64_t session) {
        Node& node = nodes[prng.next() % nodes.size()];
        if (prng.chance(0.1)) start(prng.chance(0.2), 1 + prng.next() % 3);
        if (prng.chance(0.05) && !names.empty())
            bench.run(JobKill, {names[prng.next() % names.size()]});
        if (prng.chance(0.3) && !node.running.empty()) end(node, node.running.begin()->first);
        if (prng.chance(0.05)) node.sent.offer.is_drained = prng.chance(0.3);
        if (prng.chance(0.03)) {
            bench.lose(node.sent);
            node = {session_of(node.sent.node, session)};
        }
        if (prng.chance(0.2)) bench.pass(static_cast<int64_t>(prng.next() % 4000));
        talk(node, prng.chance(0.8));
    }
};

TEST(JobModel, NoCopyRunsTwiceAndAllEndWithoutATrace) {
    for (uint64_t seed = 1; seed <= 10; ++seed) {
        Prng prng(seed);
        Model model;
        for (uint64_t step = 0; step < 400; ++step)
            model.step(prng, 10 + step);
        EXPECT_GT(model.starts.size(), 20U);
        for (const std::string& name : model.names)
            model.bench.run(JobKill, {name});
        for (size_t turn = 0; turn < 6; ++turn)
            model.talk(model.nodes[turn % 3], true);
        for (const std::string& name : model.names) {
            size_t starts = 0;
            for (const char* copy : {" 1", " 2", " 3"})
                starts += model.starts[name + copy];
            EXPECT_LE(model.bench.run(JobLogs, {name}).items.at(3).items.size(), starts);
            EXPECT_EQ(kv::shown(model.bench.run(JobDelete, {name})), "1") << seed << name;
        }
        for (const auto& [key, value] : model.bench.store.state)
            if (kv::is_element(key.view()) && key.size() > kv::kElementPrefixBytes)
                EXPECT_EQ(static_cast<Table>(key[kv::kElementPrefixBytes]), Table::Host) << seed;
    }
}

// Three nodes with room for one copy each, and a parallel job of two or three.
struct JobParallel : testing::Test, Bench {
    JobParallel() {
        run(JobRun, {"first", json_of({{"true"}, {.node = 4}})});
        for (Exchange& node : nodes) {
            node.offer.host = "h" + std::to_string(node.node);
            exchange(node);
        }
    }
    void start(uint64_t copies) {
        const Spec spec{.command = {"true"}, .demand = {.copies = copies}, .is_parallel = true};
        ASSERT_EQ(kv::shown(run(JobRun, {"p", json_of(spec)})), "OK");
    }
    // Returns JOB_HOSTS of the copy that the node gets, if any.
    std::string claim(Exchange& node) {
        const JobAssignments given = exchange(node);
        if (given.orders.empty()) return {};
        node.reports = {{given.orders[0].ticket, Phase::Running}};
        return members::decode<Spec>(given.orders[0].spec).value().environment.at(0).value;
    }
    void end(Exchange& node, uint64_t exit_code) {
        node.reports[0].phase = Phase::Ended;
        node.reports[0].exit_code = exit_code;
        exchange(node);
        node.reports.clear();
    }
    Stop stop_of(Exchange& node) { return exchange(node).orders.at(0).stop; }

    std::vector<Exchange> nodes{session_of(1, 1, 1), session_of(2, 2, 1), session_of(3, 3, 1)};
};

TEST_F(JobParallel, NoCopyStartsUntilAllHaveRoom) {
    run(JobRun, {"busy", json_of({{"true"}, {.node = 3}})});
    nodes[2].reports = {{exchange(nodes[2]).orders.at(0).ticket, Phase::Running}};
    start(3);
    EXPECT_EQ(claim(nodes[0]) + claim(nodes[1]), "");
    EXPECT_TRUE(show("p").string("reason").contains("have room for 2"));
    end(nodes[2], 0);
    for (Exchange& node : nodes)
        EXPECT_EQ(claim(node), "h1,h2,h3");
}

TEST_F(JobParallel, CopiesThatMustBeApartNameThatOption) {
    const Spec spec{
        .command = {"true"}, .demand = {.copies = 4, .is_apart = true}, .is_parallel = true};
    ASSERT_EQ(kv::shown(run(JobRun, {"p", json_of(spec)})), "OK");
    EXPECT_TRUE(show("p").string("reason").contains("room for 3 (--apart"));
}

TEST_F(JobParallel, AFailureStopsTheOthersAndGivesTheExitCodeButASuccessDoesNot) {
    start(3);
    for (Exchange& node : nodes)
        claim(node);
    end(nodes[1], 0);
    EXPECT_EQ(stop_of(nodes[0]), Stop::No);
    end(nodes[2], 7);
    EXPECT_EQ(stop_of(nodes[0]), Stop::Gracefully);
    end(nodes[0], 143);
    EXPECT_EQ(show("p").number("exit_code"), 7U);
    EXPECT_EQ(show("p").string("reason"), "copy 3 has failed: its exit code was 7");
}

TEST_F(JobParallel, ALostNodeStopsTheOthers) {
    start(2);
    EXPECT_EQ(claim(nodes[0]), claim(nodes[1]));
    lose(nodes[1]);
    EXPECT_EQ(stop_of(nodes[0]), Stop::Gracefully);
}

TEST_F(JobParallel, AllCopiesArePlacedAgainIfANodeIsLostBeforeAnyHasStarted) {
    start(2);
    lose(nodes[1]);
    EXPECT_EQ(claim(nodes[2]), "h1,h3");
    EXPECT_EQ(claim(nodes[0]), "h1,h3");
}

TEST_F(JobParallel, ACopyDoesNotMoveAfterAnotherHasLearnedItsHost) {
    start(2);
    EXPECT_EQ(claim(nodes[0]), "h1,h2");
    pass(4000);
    EXPECT_EQ(claim(nodes[2]), "");
    EXPECT_EQ(stop_of(nodes[0]), Stop::Gracefully);
    EXPECT_EQ(show("p").string("reason"), "copy 2 has failed: node 2 did not start it");
}

TEST_F(JobParallel, ExcludesRestartsAndCron) {
    Spec spec{.command = {"true"}, .is_parallel = true};
    EXPECT_TRUE(kv::shown(run(JobCron, {"p", "@daily", json_of(spec)})).contains("'parallel'"));
    spec.demand.restarts = true;
    EXPECT_TRUE(kv::shown(run(JobRun, {"p", json_of(spec)})).contains("'parallel' excludes"));
}

TEST(JobCron, CountsTheTicksOfAnOutageAndRepeatsNoneWhenTheClockGoesBack) {
    Bench bench;
    Exchange node = session_of(1, 1);
    bench.exchange(node);
    EXPECT_TRUE(bench.store.state.empty());
    bench.run(JobCron, {"c", "* * * * *", R"({"command": ["true"]})"});
    bench.exchange(node);
    bench.pass(600'000);
    EXPECT_EQ(bench.show("c")["cron"].number("missed"), 9U);
    const Order order = bench.exchange(node).orders.at(0);
    EXPECT_EQ(order.tick_ms, 600'000);
    node.reports = {{.ticket = order.ticket, .phase = Phase::Ended, .exit_code = 0}};
    for (const int64_t jump_ms : {0, -300'000, 300'000}) {
        bench.pass(jump_ms);
        EXPECT_TRUE(bench.exchange(node).orders.empty());
    }
}

TEST(JobCron, GoesOnAfterThousandsOfMissedTicks) {
    Bench bench;
    Exchange node = session_of(1, 1);
    bench.run(JobCron, {"c", "* * * * *", json_of({{"true"}})});
    bench.exchange(node);
    bench.pass(int64_t{2500} * 60'000);
    for (int call = 0; call < 2; ++call)
        bench.pass(1);
    EXPECT_EQ(bench.exchange(node).orders.size(), 1U);
    EXPECT_EQ(bench.show("c")["cron"].number("missed"), 2499U);
}

TEST(JobErasure, ReachesANodeThatIsDrainedAndFull) {
    Bench bench;
    Exchange node = session_of(1, 1, 1);
    node.members = {1};
    bench.run(JobRun, {"busy", json_of({{"true"}})});
    node.reports = {{bench.exchange(node).orders.at(0).ticket, Phase::Running}};
    node.offer.is_drained = true;
    bench.exchange(node);
    EXPECT_EQ(kv::shown(bench.run(JobRun, {"old", json_of({.demand = {.erases = true}})})), "OK");
    EXPECT_EQ(bench.exchange(node).orders.at(1).name, "old");
}

TEST(JobSchedule, FollowsCrontab) {
    constexpr int64_t kDay = 86'400'000;  // day 0 was a Thursday
    const std::pair<const char*, int64_t> first_ticks[] = {
        {"*/15 * * * *", 900'000},     {"@Daily\r\n", kDay},
        {"0 0 * * SAT-sun", 2 * kDay}, {"0 0 * * 7", 3 * kDay},
        {"0 0 3,9 * mon", 2 * kDay},   {"0 0 29 feb *", 789 * kDay},
        {"@every 90s", 90'000},        {"*/90 * * * *", 3'600'000},
        {"0\t0\t*/2 * Mon", 4 * kDay}, {"0 0 1-31/2 * mon", 2 * kDay},
        {"0 0 1 */13 *", 365 * kDay},  {"0 0 * * 5#2,4", kDay},
        {"9-1,007 * * * *", 420'000},  {"0 0 1 Feb-APR/2 *", 31 * kDay},
        {"0 0 2 * fri-mon", kDay},     {"5-1 * * * *", kNeverMs},
        {"0 0 30 2 *", kNeverMs},      {"@reboot", kNeverMs}};
    for (const auto& [text, first_ms] : first_ticks)
        EXPECT_EQ(read_schedule(text).value().next_after(0), first_ms) << text;
    for (const char* text : {"", "* * * *", "60 * * * *", "1-60/2 * * * *", "*/0 * * * *",
                             "0 0 0 * *", "1, * * * *", "@every 0s", "0 0 * * monday"})
        EXPECT_FALSE(read_schedule(text)) << text;
}

TEST(JobSchedule, RebootTicksWhenItsNodeStartsAgain) {
    Bench bench;
    bench.run(JobCron, {"boot", "@reboot", R"({"command":["true"],"node":1})"});
    bench.run(JobCron, {"never", "0 0 31 2 *", R"({"command":["true"]})"});
    Exchange first = session_of(1, 10), second = session_of(1, 11), third = session_of(1, 12);
    EXPECT_TRUE(bench.exchange(first).orders.empty());
    for (Exchange other : {session_of(2, 20), session_of(2, 21)})
        EXPECT_TRUE(bench.exchange(other).orders.empty());
    EXPECT_EQ(bench.exchange(second).orders.size(), 1u);
    EXPECT_TRUE(bench.exchange(third).orders.empty()) << "the run before may not have ended";
    bench.pass(120'000);
    bench.lose(second);
    EXPECT_EQ(bench.exchange(third).orders.size(), 1u);
    for (const char* name : {"boot", "never"})
        EXPECT_EQ(bench.show(name)["cron"].number("missed"), 0u);
}

}  // namespace
}  // namespace asterias::job
