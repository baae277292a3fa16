#include <gtest/gtest.h>

#include "base/prng.h"
#include "core/store/fence.h"
#include "facet/all/kv_test_store.h"
#include "facet/lock/requests.h"

namespace asterias::lock {
namespace {

using Words = std::vector<std::string>;

class Locks : public testing::Test {
protected:
    kv::Reply run(Call call, const Words& words) {
        return store.run(command_of(call, kv::bytes_of_all(words)));
    }
    std::string say(Call call, const Words& words) { return shown(run(call, words)); }
    std::string error(Call call, const Words& words) {
        const std::string text = run(call, words).text.str();
        return text.substr(0, text.find(' '));
    }
    std::string grant() { return say(Call::Grant, {"1000"}); }
    bool holds(const std::string& name, const std::string& lease) {
        return kv::is_token(say(Call::Token, {name, lease}));
    }
    // An empty store keeps only two records: the key of the collection and its root.
    bool is_empty() const { return store.state.size() == 2; }

    kv::Store store;
};

// A model of a lock. Its holders are the longest prefix of its claims that may hold it together.
struct Model {
    struct Claim {
        std::string lease;
        bool shared;
    };
    std::vector<Claim> claims;
    size_t permits = 0;

    size_t holders() const {
        if (permits) return std::min(permits, claims.size());
        const auto writer = std::ranges::find(claims, false, &Claim::shared);
        return std::min(claims.size(), std::max<size_t>(1, writer - claims.begin()));
    }
    bool has(const std::string& lease) const {
        return std::ranges::count(claims, lease, &Claim::lease) > 0;
    }
    void drop(const std::string& lease) {
        std::erase_if(claims, [&](const Claim& claim) { return claim.lease == lease; });
    }
};

TEST_F(Locks, RandomCommandsAgreeWithAModelAndLeaveNothingBehind) {
    Prng prng(7);
    std::map<std::string, Model> models{{"a", {}}, {"ab", {}}, {"s", {.claims = {}, .permits = 2}}};
    std::map<std::string, std::pair<std::string, std::string>> last;  // token and sole holder
    Words leases;
    std::generate_n(std::back_inserter(leases), 6, [this] { return grant(); });
    for (int step = 0; step < 1500; ++step) {
        auto& [name, model] = *std::next(models.begin(), static_cast<int>(prng.below(3)));
        std::string& lease = leases[prng.below(leases.size())];
        if (prng.chance(0.05)) {
            EXPECT_EQ(say(Call::Revoke, {lease}), "1");
            for (auto& [other, one] : models)
                one.drop(lease);
            lease = grant();
        } else if (model.has(lease)) {
            EXPECT_EQ(say(Call::Release, {name, lease}), "1");
            model.drop(lease);
        } else {
            const bool stays = prng.chance(0.8), shared = !model.permits && prng.chance(0.6);
            Words words{name, lease};
            if (stays) words.emplace_back("STAY");
            if (shared) words.emplace_back("SHARED");
            if (model.permits) words.insert(words.end(), {"LIMIT", "2"});
            model.claims.push_back({lease, shared});
            const bool is_free = model.holders() == model.claims.size();
            ASSERT_EQ(kv::is_token(say(Call::Acquire, words)), is_free) << step;
            if (!stays && !is_free) model.drop(lease);
        }
        for (const auto& [checked, one] : models)
            for (size_t i = 0; i < one.claims.size(); ++i) {
                const std::string token = say(Call::Token, {checked, one.claims[i].lease});
                ASSERT_EQ(token != "(nil)", i < one.holders()) << step;
                if (token == "(nil)") continue;
                const bool is_sole = !one.permits && !one.claims[i].shared;
                const std::pair now(token, is_sole ? one.claims[i].lease : "");
                ASSERT_TRUE(now == last[checked] || token > last[checked].first) << step;
                last[checked] = now;
            }
    }
    for (const std::string& lease : leases)
        run(Call::Revoke, {lease});
    EXPECT_TRUE(is_empty());
}

TEST_F(Locks, ANameHasOneModeAtATime) {
    const std::string a = grant(), b = grant();
    const std::string token = say(Call::Acquire, {"n", a, "LIMIT", "2"});
    EXPECT_EQ(say(Call::Acquire, {"n", a, "LIMIT", "2"}), token);
    EXPECT_EQ(error(Call::Acquire, {"n", b, "LIMIT", "3"}), "WRONGMODE");
    EXPECT_EQ(error(Call::Acquire, {"n", b}), "WRONGMODE");
    EXPECT_EQ(error(Call::Enter, {"n", b, "2"}), "WRONGMODE");
    run(Call::Acquire, {"m", a, "SHARED"});
    EXPECT_EQ(error(Call::Acquire, {"m", a}), "WRONGMODE");
}

TEST_F(Locks, ABarrierLetsWholeSetsPassAndForgetsWhoHasEnded) {
    const std::string a = grant(), b = grant(), c = grant(), d = grant();
    run(Call::Enter, {"n", a, "3", "STAY"});
    run(Call::Enter, {"n", b, "3", "STAY"});
    run(Call::Revoke, {a});
    EXPECT_EQ(say(Call::Enter, {"n", c, "3", "STAY"}), "(nil)");
    const std::string first = say(Call::Enter, {"n", d, "3"});
    EXPECT_EQ(say(Call::Token, {"n", b}), first);
    for (const std::string& lease : {b, c}) {
        run(Call::Release, {"n", lease});
        EXPECT_EQ(say(Call::Enter, {"n", lease, "3", "STAY"}), "(nil)");
    }
    EXPECT_EQ(say(Call::Token, {"n", d}), first);
    run(Call::Release, {"n", d});
    EXPECT_GT(say(Call::Enter, {"n", d, "3"}), first);
    EXPECT_TRUE(holds("n", b));
}

TEST_F(Locks, ALeaseThatOwnsMuchEndsInParts) {
    const std::string lease = grant();
    for (int i = 0; i < 600; ++i)
        run(Call::Acquire, {std::to_string(i), lease});
    EXPECT_EQ(say(Call::Revoke, {lease}), "1");
    EXPECT_FALSE(is_empty());
    EXPECT_EQ(error(Call::Acquire, {"more", lease}), "NOLEASE");
    run(Call::Revoke, {lease});
    EXPECT_TRUE(is_empty());
}

TEST_F(Locks, ANewEraForgetsEverythingAndHasHigherTokens) {
    const std::string old = grant(), token = say(Call::Acquire, {"n", old});
    ++store.era;
    EXPECT_EQ(say(Call::List, {}), "[]");
    EXPECT_EQ(error(Call::Acquire, {"n", old}), "NOLEASE");
    const std::string lease = grant(), later = say(Call::Acquire, {"n", lease});
    EXPECT_TRUE(kv::is_token(later) && later > token);
    --store.era;  // simulates a leader that does not know the new era
    EXPECT_EQ(say(Call::Token, {"n", lease}), later);
}

TEST_F(Locks, TheListGoesByPrefixAndPage) {
    const std::string lease = grant();
    for (const char* name : {"a", "b1", "b2", "b3", "c"})
        run(Call::Acquire, {name, lease});
    const kv::Reply page = run(Call::List, {"PREFIX", "b", "AFTER", "b1", "COUNT", "5"});
    ASSERT_EQ(page.items.size(), 2u);
    EXPECT_EQ(shown(page.items[0].items[1]), "b2");
    EXPECT_FALSE(shown(page).contains(lease));
}

TEST_F(Locks, MembersReceiveTheSameEventsFromTheirViewOn) {
    const std::string a = grant(), b = grant();
    EXPECT_EQ(error(Call::Send, {"g", a, "early"}), "NOMEMBER");
    EXPECT_EQ(say(Call::Join, {"g", a, "VALUE", "ann"}), "1");
    run(Call::Send, {"g", a, "alone"});
    EXPECT_EQ(say(Call::Join, {"g", b}), "3");
    run(Call::Send, {"g", b, "hello"});
    EXPECT_EQ(run(Call::Read, {"g", a}).items.size(), 4u);
    EXPECT_EQ(say(Call::Read, {"g", a, "AFTER", "2"}), say(Call::Read, {"g", b}));
    run(Call::Ack, {"g", b, "4"});
    EXPECT_EQ(say(Call::Read, {"g", b}), "(nil)");
    run(Call::Revoke, {a});
    EXPECT_EQ(say(Call::Read, {"g", b}),
              "[[position, 5, event, leave, member, 1, value, ann, view, [3]]]");
    run(Call::Revoke, {b});
    EXPECT_TRUE(is_empty());
}

TEST_F(Locks, AMemberThatDoesNotAcknowledgeStopsTheSenders) {
    const std::string a = grant();
    run(Call::Join, {"g", a});
    for (size_t i = 1; i < kBacklogMax; ++i)
        run(Call::Send, {"g", a, "m"});
    EXPECT_EQ(error(Call::Send, {"g", a, "m"}), "BACKLOG");
    run(Call::Ack, {"g", a, "1"});
    EXPECT_EQ(say(Call::Send, {"g", a, "m"}), "10001");
}

TEST_F(Locks, BadWordsAreRefusedAndChangeNothing) {
    const std::string a = grant();
    for (const Words& words : std::vector<Words>{{"", a},
                                                 {std::string(513, 'n'), a},
                                                 {"n", "short"},
                                                 {"n", a, "WAIT"},
                                                 {"n", a, "WAIT", "-1"},
                                                 {"n", a, "LIMIT", "0"},
                                                 {"n", a, "SHARED", "LIMIT", "2"},
                                                 {"n", a, "STAY", "STAY"},
                                                 {"n", a, "VALUE", std::string(1025, 'v')}}) {
        EXPECT_EQ(error(Call::Acquire, words), "ERR");
        EXPECT_EQ(store.last_writes, 0u);
    }
    EXPECT_EQ(error(Call::Grant, {"99"}), "ERR");
}

}  // namespace
}  // namespace asterias::lock
