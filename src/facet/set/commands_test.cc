// Commands on sets, against a few sets of strings. Members are so many that sets grow out of the
// record of their key, and become small again.
#include <set>

#include <gtest/gtest.h>

#include "base/prng.h"
#include "facet/all/calls_test_bench.h"

namespace asterias::kv {
namespace {

using Names = std::set<std::string>;

Names names_of(const Reply& reply) {
    Names names;
    for (const Reply& item : reply.items)
        names.insert(item.text.str());
    EXPECT_EQ(names.size(), reply.items.size()) << "a member was returned twice";
    return names;
}

class Sets : public CallBench {
protected:
    Names members(const std::string& key) { return names_of(call({"SMEMBERS", key})); }
    // Of the numbers from `first` to `last`, every one that `step` divides.
    void add(const std::string& key, int first, int last, int step = 1) {
        std::vector<std::string> words{"SADD", key};
        for (int i = first; i <= last; ++i)
            if (i % step == 0) words.push_back(std::to_string(i));
        call(words);
    }
    std::string error(const std::vector<std::string>& words) {
        const Reply reply = call(words);
        return reply.kind == Reply::Kind::Error ? reply.text.str() : "no error";
    }
};

// Does at random what the commands do, to the sets of the bench and to `model`.
class Follower {
public:
    using Call = std::function<Reply(const std::vector<std::string>&)>;
    Follower(Call call, uint64_t seed, uint64_t names)
        : call_(std::move(call)), prng_(seed), names_(names) {}

    void step() {
        using F = Follower;
        constexpr void (F::* kSteps[])() = {&F::add,    &F::add,     &F::add,     &F::add,
                                            &F::remove, &F::ask,     &F::move,    &F::pop,
                                            &F::choose, &F::combine, &F::combine, &F::drop};
        (this->*kSteps[prng_.below(std::size(kSteps))])();
    }
    const Names& model(const std::string& key) { return model_[key]; }

private:
    std::string key() { return std::string(1, static_cast<char>('a' + prng_.below(4))); }
    std::string name() { return "m" + std::to_string(prng_.below(names_)); }
    int64_t number(const std::vector<std::string>& words) { return call_(words).integer; }

    void add() {
        std::vector<std::string> words{"SADD", key()};
        Names& set = model_[words[1]];
        const size_t before = set.size();
        for (uint64_t i = prng_.below(20); i < 20; ++i) {
            words.push_back(name());
            set.insert(words.back());
        }
        ASSERT_EQ(number(words), static_cast<int64_t>(set.size() - before));
    }
    void remove() {
        const std::string from = key(), one = name(), other = name();
        const size_t removed = model_[from].erase(one) + model_[from].erase(other);
        ASSERT_EQ(number({"SREM", from, one, other, one}), static_cast<int64_t>(removed));
    }
    void ask() {
        const std::string of = key(), one = name(), other = name();
        const Names& set = model_[of];
        ASSERT_EQ(number({"SISMEMBER", of, one}), set.contains(one));
        ASSERT_EQ(number({"SCARD", of}), static_cast<int64_t>(set.size()));
        const Reply both = call_({"SMISMEMBER", of, one, other});
        ASSERT_EQ(both.items[0].integer, set.contains(one));
        ASSERT_EQ(both.items[1].integer, set.contains(other));
    }
    void move() {
        const std::string from = key(), to = key(), one = name();
        const bool there = model_[from].contains(one);
        ASSERT_EQ(number({"SMOVE", from, to, one}), there);
        if (!there) return;
        model_[from].erase(one);
        model_[to].insert(one);
    }
    void pop() {
        const std::string from = key();
        Names& set = model_[from];
        const size_t count = prng_.chance(0.2) ? prng_.below(set.size() + 2) : prng_.below(8);
        const Names popped = names_of(call_({"SPOP", from, std::to_string(count)}));
        ASSERT_EQ(popped.size(), std::min(count, set.size()));
        for (const auto& one : popped)
            ASSERT_EQ(set.erase(one), 1u) << one;
    }
    void choose() {
        const std::string from = key();
        const Names& set = model_[from];
        const size_t count = prng_.below(set.size() + 3);
        const Names chosen = names_of(call_({"SRANDMEMBER", from, std::to_string(count)}));
        ASSERT_EQ(chosen.size(), std::min(count, set.size()));
        ASSERT_TRUE(std::ranges::includes(set, chosen));
        const Reply any = call_({"SRANDMEMBER", from, "-9"});
        ASSERT_EQ(any.items.size(), set.empty() ? 0u : 9u);
    }
    void drop() {
        if (prng_.chance(0.7)) return;
        const std::string one = key();
        ASSERT_EQ(number({"DEL", one}), !model_[one].empty());
        model_[one].clear();
    }

    void combine() {
        std::vector<std::string> keys{key()};
        while (prng_.chance(0.6))
            keys.push_back(key());
        const char* const verb = std::array{"SINTER", "SUNION", "SDIFF"}[prng_.below(3)];
        const Names wanted = combined(verb, keys);
        std::vector<std::string> words = keys;
        if (prng_.chance(0.3)) {
            const std::string to = key();
            words.insert(words.begin(), {std::string(verb) + "STORE", to});
            ASSERT_EQ(number(words), static_cast<int64_t>(wanted.size())) << words[0];
            model_[to] = wanted;
            return;
        }
        words.insert(words.begin(), verb);
        ASSERT_EQ(names_of(call_(words)), wanted) << words[0];
        if (verb[1] != 'I') return;
        words[0] = std::to_string(keys.size());
        words.insert(words.begin(), "SINTERCARD");
        ASSERT_EQ(number(words), static_cast<int64_t>(wanted.size()));
        words.insert(words.end(), {"LIMIT", "5"});
        ASSERT_EQ(number(words), static_cast<int64_t>(std::min<size_t>(wanted.size(), 5)));
    }
    Names combined(const std::string& verb, const std::vector<std::string>& keys) {
        Names result = model_[keys[0]];
        for (size_t i = 1; i < keys.size(); ++i) {
            const Names& other = model_[keys[i]];
            if (verb == "SUNION")
                result.insert(other.begin(), other.end());
            else
                std::erase_if(result, [&](const std::string& name) {
                    return other.contains(name) == (verb == "SDIFF");
                });
        }
        return result;
    }

    const Call call_;
    Prng prng_;
    const uint64_t names_;
    std::map<std::string, Names> model_;
};

TEST_F(Sets, FollowSetsOfStrings) {
    for (uint64_t seed = 1; seed <= 6; ++seed) {
        SCOPED_TRACE(seed);
        say({"FLUSHDB"});
        Follower follower([this](const auto& words) { return call(words); }, seed,
                          seed % 2 ? 500 : 40);
        for (int step = 0; step < 1000 && !HasFatalFailure(); ++step)
            follower.step();
        for (const std::string key : {"a", "b", "c", "d"}) {
            ASSERT_EQ(members(key), follower.model(key)) << key;
            ASSERT_EQ(say({"EXISTS", key}), follower.model(key).empty() ? "0" : "1");
        }
        EXPECT_EQ(unreachable(), 0u);
    }
}

// Sets of a similar size are read side by side; a much larger one is searched.
TEST_F(Sets, CombineLargeSets) {
    add("twos", 1, 6000, 2);
    add("threes", 1, 6000, 3);
    add("all", 1, 20'000);
    EXPECT_EQ(say({"SINTERCARD", "2", "twos", "threes"}), "1000");
    EXPECT_EQ(say({"SINTERCARD", "3", "all", "twos", "threes"}), "1000");
    EXPECT_EQ(say({"SINTERCARD", "2", "all", "twos", "LIMIT", "7"}), "7");
    EXPECT_EQ(say({"SUNIONSTORE", "union", "twos", "threes"}), "4000");
    EXPECT_EQ(say({"SDIFFSTORE", "rest", "all", "threes", "twos"}), "16000");
    EXPECT_EQ(say({"SINTERCARD", "2", "rest", "union"}), "0");
    EXPECT_EQ(say({"SISMEMBER", "rest", "5"}), "1");
    EXPECT_EQ(say({"SISMEMBER", "rest", "6"}), "0");
}

TEST_F(Sets, RefuseWrongArguments) {
    constexpr std::string_view kPositive = "ERR value is out of range, must be positive";
    say({"SADD", "s", "a"});
    say({"SET", "t", "1"});
    EXPECT_EQ(error({"SADD", "t", "a"}), kWrongType);
    EXPECT_EQ(error({"SINTER", "nosuch", "t"}), kWrongType);
    EXPECT_EQ(error({"SUNION", "s", "t"}), kWrongType);
    EXPECT_EQ(error({"SDIFFSTORE", "s", "nosuch", "t"}), kWrongType);
    EXPECT_EQ(error({"SPOP", "t", "x"}), kPositive);
    EXPECT_EQ(error({"SPOP", "s", "-1"}), kPositive);
    EXPECT_EQ(error({"SPOP", "s", "x", "x"}), kSyntaxError);
    EXPECT_EQ(error({"SRANDMEMBER", "s", "x", "x"}), kSyntaxError);
    EXPECT_EQ(error({"SRANDMEMBER", "s", "x"}), kNotInteger);
    EXPECT_EQ(error({"SRANDMEMBER", "s", "-9223372036854775808"}),
              "ERR value is out of range, value must between -9223372036854775807 and "
              "9223372036854775807");
    EXPECT_EQ(error({"SINTERCARD", "1", "t", "LIMIT"}), kSyntaxError);
    EXPECT_EQ(error({"SINTERCARD", "1", "t", "LIMIT", "x"}), "ERR LIMIT can't be negative");
    EXPECT_EQ(error({"SADD", "s", "b", std::string(kKeyBytesMax + 1, 'x')}), kNameTooLong);
    EXPECT_EQ(members("s"), Names{"a"});
    EXPECT_EQ(say({"SMOVE", "nosuch", "t", "a"}), "0");
    EXPECT_EQ(error({"SMOVE", "s", "t", "a"}), kWrongType);
    EXPECT_EQ(say({"TYPE", "s"}), "set");
}

// Beyond the limits of a reply nothing is removed, and no more is read than the reply could hold.
TEST_F(Sets, RefuseRepliesThatAreTooLong) {
    const std::string long_name(60'000, 'x');
    for (int i = 0; i < 600; ++i)
        say({"SADD", "s", long_name + std::to_string(i)});
    EXPECT_EQ(error({"SMEMBERS", "s"}), kReplyTooLong);
    EXPECT_EQ(error({"SPOP", "s", "590"}), kReplyTooLong);
    EXPECT_EQ(error({"SRANDMEMBER", "s", "-1000000"}), kReplyTooLong);
    EXPECT_EQ(say({"SCARD", "s"}), "600");
    EXPECT_EQ(say({"SINTERCARD", "1", "s"}), "600");
}

// The result of a STORE command replaces what the destination holds, with its deadline.
TEST_F(Sets, ReplaceTheirDestination) {
    for (const std::vector<std::string>& before : {std::vector<std::string>{"SET", "to", "text"},
                                                   {"HSET", "to", "f", "v"},
                                                   {"SADD", "to", "z"}}) {
        SCOPED_TRACE(before[0]);
        say({"DEL", "to"});
        say(before);
        say({"EXPIRE", "to", "1"});
        add("s", 1, 3);
        EXPECT_EQ(say({"SUNIONSTORE", "to", "s", "nosuch"}), "3");
        pass(2000);
        EXPECT_EQ(members("to"), (Names{"1", "2", "3"}));
        say({"DEL", "to"});
        say(before);
        EXPECT_EQ(say({"SINTERSTORE", "to", "s", "nosuch"}), "0");
        EXPECT_EQ(say({"EXISTS", "to"}), "0");
    }
}

TEST_F(Sets, AreScannedWhileTheyGrow) {
    std::map<std::string, int> seen;
    add("s", 1, 1000);
    std::string cursor = "0";
    int added = 1000;
    do {
        const Reply reply = call({"SSCAN", "s", cursor, "COUNT", "7"});
        cursor = reply.items[0].text.str();
        for (const Reply& member : reply.items[1].items)
            ++seen[member.text.str()];
        say({"SADD", "s", std::to_string(++added)});
    } while (cursor != "0");
    for (int i = 1; i <= 1000; ++i)
        EXPECT_EQ(seen[std::to_string(i)], 1) << i;
    EXPECT_EQ(sorted(call({"SSCAN", "s", "0", "COUNT", "5000", "MATCH", "99?"}).items[1]),
              "990 991 992 993 994 995 996 997 998 999 ");
}

// Each of 300 members is among 100 that are popped one time in three, however many are popped at
// once: 1 is drawn, 100 are picked while all are visited.
TEST_F(Sets, PopMembersEvenly) {
    for (const int at_once : {1, 100}) {
        std::map<std::string, int> popped;
        for (int round = 0; round < 60; ++round) {
            say({"DEL", "s"});
            add("s", 1, 300);
            for (int i = 0; i < 100; i += at_once)
                for (const Reply& member : call({"SPOP", "s", std::to_string(at_once)}).items)
                    ++popped[member.text.str()];
        }
        EXPECT_EQ(popped.size(), 300u);
        for (const auto& [member, times] : popped) {
            EXPECT_GT(times, 4) << member;
            EXPECT_LT(times, 40) << member;
        }
    }
}

// What a command deletes or replaces costs a few records, and leaves no element without a key.
TEST_F(Sets, KeepTheirElementsTogether) {
    add("a", 1, 300);
    say({"EXPIRE", "a", "1"});
    EXPECT_EQ(call({"SPOP", "a", "290"}).items.size(), 290u);
    EXPECT_LE(last_writes(), 2u);
    EXPECT_EQ(garbage(), 1u);
    EXPECT_EQ(members("a").size(), 10u);
    pass(2000);
    EXPECT_EQ(say({"EXISTS", "a"}), "0") << "SPOP keeps the deadline";
    add("b", 1, 300);
    EXPECT_EQ(say({"SINTERSTORE", "b", "b", "b"}), "300");
    EXPECT_EQ(garbage(), 2u);
    EXPECT_EQ(call({"SPOP", "b", "300"}).items.size(), 300u);
    EXPECT_LE(last_writes(), 2u);
    EXPECT_EQ(say({"EXISTS", "b"}), "0");
    EXPECT_EQ(garbage(), 3u);
    EXPECT_EQ(unreachable(), 0u);
    add("b", 1, 300);
    transaction({{"SADD", "b", "x"}, {"SUNIONSTORE", "b", "b"}, {"SMOVE", "b", "c", "x"}});
    EXPECT_EQ(say({"SCARD", "b"}), "300");
    EXPECT_EQ(members("c"), Names{"x"});
    EXPECT_EQ(unreachable(), 0u);
    EXPECT_EQ(say({"FLUSHDB"}), "OK");
    EXPECT_EQ(elements(), 0u);
}

}  // namespace
}  // namespace asterias::kv
