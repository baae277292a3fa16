#include "core/dht/kademlia.h"

#include <gtest/gtest.h>

#include "base/hash.h"

namespace asterias::dht {
namespace {

constexpr Duration kDay = std::chrono::hours(24);

// Members whose messages travel as bytes, and take no time.
class Dht : public testing::Test {
protected:
    void join(size_t count) {
        for (; count > 0; --count) {
            const NodeId id(prng.next());
            Kademlia fresh(id, prng.split());
            for (auto& [other, core] : cores) {
                core.on_joined(id);
                fresh.on_joined(other);
            }
            cores.emplace(id, std::move(fresh));
        }
    }
    void report_loss_of(NodeId member) {
        for (auto& [id, core] : cores)
            core.on_left(member);
    }
    Kademlia& any() { return std::next(cores.begin(), prng.below(cores.size()))->second; }

    void deliver() {
        for (size_t before = SIZE_MAX; std::exchange(before, bytes_sent) != bytes_sent;)
            for (auto& [from, core] : cores)
                for (const auto& [to, message] : core.take_messages()) {
                    const Bytes bytes = encode(message);
                    EXPECT_LE(bytes.size(), kMessageBytesMax);
                    bytes_sent += bytes.size();
                    if (cores.contains(to) && !prng.chance(loss))
                        cores.at(to).receive(from, decode(bytes).value());
                }
    }
    void pass(Duration time, Duration step = kTick) {
        for (; time > Duration(); time -= step) {
            for (auto& [id, core] : cores) {
                core.tick(step);
                if (!core.take_lost_contacts()) continue;
                for (const auto& other : cores)
                    core.meet(other.first);
            }
            deliver();
        }
    }
    DhtOutcome await(Kademlia& core, OperationId id) {
        deliver();
        for (int ticks = 0; ticks < 1000; ++ticks, pass(kTick))
            for (DhtOutcome& outcome : core.take_outcomes())
                if (outcome.id == id) return std::move(outcome);
        ADD_FAILURE() << "the operation does not end";
        return {};
    }
    DhtOutcome put(const std::string& key, std::string value, Duration life = kDay,
                   WallTime at = {}) {
        Kademlia& core = any();
        return await(core, core.put(key, std::move(value), life, at));
    }
    DhtOutcome get(const std::string& key) {
        Kademlia& core = any();
        return await(core, core.get(key));
    }
    size_t copies() const {
        size_t count = 0;
        for (const auto& [id, core] : cores)
            count += core.records().value_count();
        return count;
    }

    Prng prng{1};
    std::map<NodeId, Kademlia> cores;
    double loss = 0;
    size_t bytes_sent = 0;
};

TEST_F(Dht, TheLargestValueFitsIntoADatagram) {
    join(50);
    const std::string key(kKeyLengthMax, 'k'), value(kValueLengthMax, 'v');
    EXPECT_EQ(put(key, value, milliseconds(kLifeMsMax), {INT64_MAX}).copies, kCopies);
    for (int i = 0; i < 10; ++i)
        EXPECT_EQ(get(key).value, value);
    EXPECT_FALSE(decode(encode(Store{1, key, {{1, 1}, 1, 1, value + "v"}})));
    EXPECT_FALSE(decode(encode(Store{1, key, {{1, 1}, 1, UINT64_MAX, value}})));
}

TEST_F(Dht, TheLaterPutWinsAgainstAClockThatIsAhead) {
    join(50);
    for (int64_t i = 10; i > 0; --i) {
        put("k", std::to_string(i), kDay, {i * 1'000'000});
        EXPECT_EQ(get("k").value, std::to_string(i));
    }
    EXPECT_FALSE(get("other").value);
}

TEST_F(Dht, ValuesAreFoundUnderLossBeforeDeathsAreKnown) {
    join(100);
    loss = 0.05;
    for (int i = 0; i < 50; ++i)
        EXPECT_EQ(put(std::to_string(i), "v").copies, kCopies);
    while (cores.size() > 70)
        cores.erase(any().self());
    for (int i = 0; i < 50; ++i)
        EXPECT_EQ(get(std::to_string(i)).value, "v");
}

TEST_F(Dht, ValuesOutliveAllMembersThatStoredThem) {
    join(60);
    loss = 0.05;
    for (int i = 0; i < 20; ++i)
        put(std::to_string(i), "v");
    peer::Members first;
    for (const auto& each : cores)
        first.push_back(each.first);
    for (size_t i = 0; i < first.size(); ++i) {
        cores.erase(first[i]);
        report_loss_of(first[i]);
        join(1);
        if (i % 20 == 19) pass(seconds(15));
    }
    for (int i = 0; i < 20; ++i)
        EXPECT_EQ(get(std::to_string(i)).value, "v");
    EXPECT_GE(copies(), 20 * kCopies);
}

TEST_F(Dht, AValueMovesAsTheNetworkGrowsAndLeavesNoSurplus) {
    join(1);
    EXPECT_EQ(put("k", "v").copies, 1U);
    for (int i = 0; i < 3; ++i) {
        join(40);
        pass(seconds(15));
    }
    pass(std::chrono::hours(13), seconds(60));
    EXPECT_EQ(copies(), kCopies);
    EXPECT_EQ(get("k").value, "v");
}

TEST_F(Dht, AnExpiredValueDoesNotBringBackAnOlderOne) {
    join(5);
    put("k", "old");
    auto away = cores.extract(any().self());
    put("k", "new", seconds(5));
    EXPECT_EQ(get("k").value, "new");
    pass(seconds(10));
    Kademlia& back = cores.insert(std::move(away)).position->second;
    EXPECT_FALSE(await(back, back.get("k")).value);
    pass(kDay + seconds(600), seconds(60));
    EXPECT_EQ(copies(), 0U);
}

TEST_F(Dht, APutReachesHoldersThatWereSilentButNeverDead) {
    join(100);
    put("k", "old");
    std::map<NodeId, Kademlia> away;
    for (int i = 0; i < 3; ++i)
        away.insert(cores.extract(get("k").nearest));
    Kademlia& writer = std::ranges::max_element(cores, {}, [](const auto& each) {
                           return distance(each.first, stable_hash("k"));
                       })->second;
    EXPECT_EQ(await(writer, writer.put("k", "new", kDay, {})).silent, 3U);
    cores.merge(away);
    pass(seconds(70));
    for (auto& [id, core] : cores)
        ASSERT_EQ(await(core, core.get("k")).value, "new");
}

TEST_F(Dht, AnIdleValueCostsAllMembersLessThanAByteASecond) {
    join(20);
    put("k", "v");
    bytes_sent = 0;
    pass(kDay / 2, seconds(60));
    EXPECT_GT(bytes_sent, 0U);
    EXPECT_LT(bytes_sent, size_t{kDay / 2 / seconds(1)});
}

TEST_F(Dht, AFullMemberRefusesNewKeysAndChangesOldOnes) {
    join(1);
    for (size_t i = 0; i < kHeldKeysMax; ++i)
        put(std::to_string(i), "v");
    EXPECT_EQ(put("more", "v").full, 1U);
    EXPECT_EQ(put("0", "w").copies, 1U);
}

TEST_F(Dht, AProviderIsFoundUntilItWithdraws) {
    join(1);
    Kademlia& provider = any();
    provider.provide(7, Holding::Whole);
    join(100);
    Kademlia& seeker = any();
    const auto providers = [&] { return await(seeker, seeker.find_providers(7)).providers; };
    pass(seconds(11));
    EXPECT_EQ(providers(), peer::Members{provider.self()});
    pass(2 * kProviderLife, seconds(60));
    EXPECT_EQ(providers(), peer::Members{provider.self()});
    await(provider, provider.provide(7, Holding::Nothing));
    EXPECT_TRUE(providers().empty());
}

TEST(Records, ManyDownloadsDoNotHideTheWholeCopy) {
    Records records;
    for (uint64_t i = 1; i < 1000; ++i)
        records.set_provider(7, NodeId(i), i == 1 ? Holding::Whole : Holding::Part, {});
    EXPECT_EQ(records.providers_of(7).size(), kProvidersMax);
    EXPECT_TRUE(peer::contains(records.providers_of(7), NodeId(1)));
}

TEST_F(Dht, MembersThatJoinThroughOneContactCanBeFound) {
    join(1);
    Kademlia& first = any();
    for (uint64_t i = 1; i < 200; ++i) {
        Kademlia& core = cores.try_emplace(NodeId(i), NodeId(i), prng.split()).first->second;
        core.meet(first.self());
        await(core, core.find_providers(peer::position_of(core.self())));
    }
    for (const auto& [id, core] : cores)
        EXPECT_EQ(await(first, first.look_up(peer::position_of(id))).nearest, id);
}

}  // namespace
}  // namespace asterias::dht
