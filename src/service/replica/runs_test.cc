// Runs and their streaks: a command in a run does what it would do alone.
#include "base/prng.h"
#include "service/replica/leader_test_bench.h"

namespace asterias::replica::runs_test {
namespace {

using Commands = std::vector<kv::Command>;
using Kind = Answer::Kind;

// The tickets count from `first`, and are the sequence numbers of the writes too.
CommandRun numbered(const Commands& commands, uint64_t first = 1) {
    CommandRun run;
    for (const kv::Command& command : commands) {
        const uint64_t ticket = first + run.size();
        run.push_back({ticket, command.is_write() ? ticket : 0, 5000, command, 1});
    }
    return run;
}

Commands pushes(size_t count) { return {count, call("rpush", "q", {"x"})}; }

// Some of these commands fail, and some do so after they have changed an element.
kv::Command random_change(uint64_t kind, Prng& prng) {
    const std::string name = std::to_string(prng.below(400));
    const std::string number = prng.chance(0.01) ? "x" : std::to_string(prng.below(5));
    const std::string other = prng.chance(0.01) ? std::string(70'000, 'n') : name + "+";
    const std::array<std::tuple<const char*, const char*, Words>, 15> changes{{
        {"rpush", "l", {name, name}},
        {"lpush", "l", {name}},
        {"lpop", "l", {number}},
        {"rpop", "l", {}},
        {"sadd", "s", {name, other}},
        {"srem", "s", {name, name + "+"}},
        {"hset", "h", {name, number, other, "1"}},
        {"hincrby", "h", {name, number}},
        {"hdel", "h", {name, name + "+"}},
        {"zadd", "z", {number, name, name, other}},
        {"zincrby", "z", {number, name}},
        {"zrem", "z", {name}},
        {"zpopmin", "z", {}},
        {"zpopmax", "z", {number}},
        {"sadd", "l", {name}},
    }};
    const auto& [command, key, words] = changes[kind % changes.size()];
    return call(command, key, words);
}

// Small and large sets and hashes list their members in different orders.
std::vector<Bytes> sorted_items(const kv::Reply& reply) {
    std::vector<Bytes> items(reply.items.size());
    std::ranges::transform(reply.items, items.begin(), &kv::Reply::text);
    std::ranges::sort(items);
    return items;
}

TEST(Runs, HaveTheRepliesAndEffectsOfSingleCommands) {
    for (uint64_t seed = 1; seed <= 4; ++seed) {
        Leader together(1, {}, seed % 2 * 1024 * 1024, seed), singly(1);
        Prng prng(seed);
        uint64_t ticket = 1;
        for (int round = 0; round < 60; ++round) {
            Commands commands(prng.between(2, 120));
            const uint64_t kind = prng.next();
            std::ranges::generate(commands, [&] { return random_change(kind, prng); });
            const std::string rank = std::to_string(prng.below(300));
            commands.insert(commands.end(),
                            {call("lrange", "l", {"0", "-1"}), call("lindex", "l", {rank}),
                             call("zrange", "z", {rank, "-1", "withscores"}),
                             call("zrank", "z", {rank}), call("scard", "s"), call("hlen", "h")});
            if (kind % 15 == 14 && prng.chance(0.8)) commands.push_back(on_key(kv::Op::Del, "l"));
            together.submit(together.run_of(numbered(commands, ticket)));
            for (const kv::Command& command : commands)
                singly.post(command);
            for (const uint64_t end = ticket + commands.size(); ticket < end; ++ticket)
                ASSERT_EQ(together.await(ticket).reply, singly.await(ticket).reply)
                    << "seed " << seed << ", round " << round;
            together.answers.clear();
            singly.answers.clear();
        }
        together.restart();
        for (const kv::Command& all : {call("smembers", "s"), call("hgetall", "h")})
            EXPECT_EQ(sorted_items(together.ask(++ticket, 0, all, 2).reply),
                      sorted_items(singly.run(all)));
    }
}

TEST(Runs, OpenACollectionOnceForAStreak) {
    Leader b(1);
    b.submit(b.run_of(numbered(pushes(100))));
    EXPECT_EQ(b.await(100).reply, kv::Reply::number(100));
    // The version of a key counts the evaluations of its entry.
    b.replica->write_to_engine();
    const auto stored = b.engine->try_get(kv::data_key(kKeyspace, 0, "q").view());
    EXPECT_EQ(kv::decode_record(std::get<Bytes>(stored))->version.value % kv::kRevisionsMax, 1u);
    EXPECT_EQ(b.counted("asterias_group_commands_total"), 100u);
}

TEST(Runs, PopEachMemberOfASetOnce) {
    Leader b(1);
    b.run(call("sadd", "s", numbers(0, 300)));
    b.submit(b.run_of(numbered(Commands(120, call("spop", "s", {"3"})), 2)));
    std::multiset<Bytes> popped;
    for (uint64_t ticket = 2; ticket < 122; ++ticket)
        for (const kv::Reply& member : b.await(ticket).reply.items)
            EXPECT_EQ(popped.count(*popped.insert(member.text)), 1u);
    EXPECT_EQ(popped.size(), 300u);
    EXPECT_EQ(b.ask(200, 0, on_key(kv::Op::Exists, "s")).reply, kv::Reply::number(0));
}

TEST(Runs, TakeEffectOnceIfANewLeaderHasAPartOfThem) {
    for (size_t cut = 1; cut <= 6; ++cut) {
        Leader b(3);
        b.submit(b.run_of(numbered(pushes(cut))));
        b.await(cut);
        b.restart();
        b.answers.clear();
        b.submit(b.run_of(numbered(pushes(8)), 2));
        for (int ticket = 1; ticket <= 8; ++ticket)
            EXPECT_EQ(b.await(ticket).reply, kv::Reply::number(ticket)) << "cut at " << cut;
    }
}

TEST(Runs, LeaveOutACommandThatHasExpired) {
    Leader b(1);
    CommandRun run = numbered(pushes(6));
    run[3].remaining_ms = 1;
    Incoming late = b.run_of(run);
    b.run_for(milliseconds(50));
    b.submit(std::move(late));
    EXPECT_EQ(b.await(4).kind, Kind::Refused);
    EXPECT_EQ(b.await(6).reply, kv::Reply::number(5));
}

TEST(Runs, KeepTheOrderOfAStreamBehindALongCommand) {
    Leader b(3);
    CommandRun run = numbered(
        {incr("n"), call("rpush", "q", numbers(0, 30'000)), incr("n"), incr("n"), incr("n")});
    run[2].stream = run[4].stream = 2;
    b.submit(b.run_of(run));
    EXPECT_EQ(b.await(4).reply, kv::Reply::number(4));
    EXPECT_EQ(b.replica->status().queued, 0u);
}

TEST(Runs, AreCutAtTheLimitOfTheQueue) {
    Leader b(1);
    b.queue_max = 4;
    b.restart();
    b.submit(b.run_of(numbered(pushes(6))));
    EXPECT_EQ(b.await(4).reply, kv::Reply::number(4));
    EXPECT_EQ(b.await(5).kind, Kind::Busy);
    EXPECT_EQ(b.await(6).kind, Kind::Busy);
}

TEST(Runs, AreRefusedCommandByCommandWhenTheLeadIsLost) {
    Leader b(3);
    b.peers_append = false;
    b.submit(b.run_of(numbered(pushes(6))));
    b.depose();
    for (uint64_t ticket = 1; ticket <= 6; ++ticket) {
        EXPECT_NE(b.await(ticket).kind, Kind::Done);
        EXPECT_EQ(b.answered(ticket), 1u);
    }
}

}  // namespace
}  // namespace asterias::replica::runs_test
