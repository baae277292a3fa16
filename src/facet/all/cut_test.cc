// Long ranges of lists and sorted sets go by a few writes, and what is left behaves as before.
#include <deque>
#include <set>

#include "base/prng.h"
#include "core/collection/collection.h"
#include "facet/all/calls_test_bench.h"

namespace asterias::kv {
namespace {

using Words = std::vector<std::string>;
using std::to_string;

constexpr size_t kFewWrites = 200;

class Cuts : public CallBench {
protected:
    void push(std::deque<std::string>& model, uint64_t count, bool left) {
        Words words{left ? "LPUSH" : "RPUSH", "q"};
        for (; count > 0; --count) {
            ++made_;
            words.push_back(to_string(made_) + std::string(made_ % 3000 ? 0 : 2000, 'v'));
            left ? model.push_front(words.back()) : model.push_back(words.back());
        }
        ASSERT_EQ(say(words), to_string(model.size()));
    }
    void add(std::set<uint64_t>& model, uint64_t from, uint64_t count) {
        Words words{"ZADD", "z"};
        uint64_t added = 0;
        for (uint64_t i = from; i < from + count; ++i) {
            words.insert(words.end(), {to_string(i), "m" + to_string(i)});
            added += model.insert(i).second;
        }
        ASSERT_EQ(say(words), to_string(added));
    }
    void compare(const std::set<uint64_t>& model, Prng& prng);

private:
    uint64_t made_ = 0;
};

TEST_F(Cuts, OfAList) {
    Prng prng(1);
    std::deque<std::string> model;
    for (int round = 0; round < 8; ++round) {
        push(model, 2 * kCutLeast, true);
        push(model, 2 * kCutLeast, false);
        const uint64_t first = round % 3 ? kCutLeast + prng.below(kCutLeast) : 0;
        const uint64_t last = kCutLeast + prng.below(kCutLeast);
        if (round % 2) {  // in a transaction, which reads and writes where it has cut
            const Reply replies =
                transaction({{"LTRIM", "q", to_string(first), "-" + to_string(last + 1)},
                             {"RPUSH", "q", "x"},
                             {"LRANGE", "q", "-2", "-1"},
                             {"RPOP", "q"}});
            EXPECT_EQ(shown(replies.items[2]), "[" + model[model.size() - last - 1] + ", x]");
        } else {
            EXPECT_EQ(call({"LPOP", "q", to_string(first)}).items.size(), first);
            EXPECT_EQ(call({"RPOP", "q", to_string(last)}).items.size(), last);
        }
        EXPECT_LT(last_writes(), 2 * kFewWrites);
        model.erase(model.begin(), model.begin() + static_cast<ptrdiff_t>(first));
        model.resize(model.size() - last);
        ASSERT_EQ(say({"LLEN", "q"}), to_string(model.size()));
        for (const uint64_t at : {0ul, model.size() - 1, prng.below(model.size())})
            ASSERT_EQ(say({"LINDEX", "q", to_string(at)}), model[at]);
        EXPECT_EQ(records(Space::Elements), model.size() + 1);
        const auto is_long = [](const std::string& value) { return value.size() > 2000; };
        EXPECT_EQ(records(Space::Order),
                  static_cast<size_t>(std::ranges::count_if(model, is_long)));
    }
}

TEST_F(Cuts, OfEqualValuesInAList) {
    Words words{"RPUSH", "q", "a"};
    words.insert(words.end(), 3 * kCutLeast, "x");
    words.insert(words.end(), {"b", "x", "c"});
    say(words);
    EXPECT_EQ(say({"LREM", "q", "0", "x"}), to_string(3 * kCutLeast + 1));
    EXPECT_LT(last_writes(), kFewWrites);
    EXPECT_EQ(say({"LRANGE", "q", "0", "-1"}), "[a, b, c]");
}

void Cuts::compare(const std::set<uint64_t>& model, Prng& prng) {
    ASSERT_EQ(say({"ZCARD", "z"}), to_string(model.size()));
    for (int i = 0; i < 20; ++i) {
        const uint64_t n = prng.below(6 * kCutLeast);
        const auto rank = std::distance(model.begin(), model.lower_bound(n));
        ASSERT_EQ(say({"ZRANK", "z", "m" + to_string(n)}),
                  model.contains(n) ? to_string(rank) : "(nil)");
    }
    const Reply drawn = call({"ZRANDMEMBER", "z", "50"});
    std::set<std::string> distinct;
    for (const Reply& member : drawn.items) {
        EXPECT_TRUE(model.contains(std::stoul(member.text.str().substr(1))));
        distinct.insert(member.text.str());
    }
    EXPECT_EQ(distinct.size(), 50u);
    size_t scanned = 0;
    for (std::string cursor = "00"; cursor != "0";) {
        const Reply part = call({"ZSCAN", "z", cursor, "COUNT", "1000"});
        cursor = part.items[0].text.str();
        scanned += part.items[1].items.size() / 2;
    }
    EXPECT_EQ(scanned, model.size());
    EXPECT_EQ(call({"ZUNION", "1", "z"}).items.size(), model.size());
}

TEST_F(Cuts, ASweepIsNoChangeAndAFewMembersNeedNone) {
    std::set<uint64_t> model;
    add(model, 0, 3 * kCutLeast);
    say({"ZREMRANGEBYRANK", "z", "0", to_string(kCutLeast)});
    const Reply watched = call({"WATCH", "z"});
    pass(100);
    EXPECT_EQ(call({"WATCH", "z"}), watched);
    EXPECT_GT(last_writes(), 100u);
    say({"ZREMRANGEBYRANK", "z", "0", "-3"});
    EXPECT_EQ(say({"COPY", "z", "y"}), "1");
    EXPECT_EQ(last_writes(), 1u);
    EXPECT_EQ(say({"ZRANGE", "y", "0", "-1"}), "[m24574, m24575]");
    EXPECT_EQ(unreachable(), 0u);
}

TEST_F(Cuts, OfASortedSetLeaveNoMemberBehind) {
    Prng prng(2);
    std::set<uint64_t> model;
    for (int round = 0; round < 6; ++round) {
        add(model, 0, 4 * kCutLeast);
        const uint64_t from = round % 3 ? prng.below(kCutLeast) : 0;
        const uint64_t count = kCutLeast + prng.below(2 * kCutLeast);
        const Words ends{to_string(from), to_string(from + count - 1)};
        if (round == 3)
            ASSERT_EQ(call({"ZPOPMIN", "z", to_string(count)}).items.size(), 2 * count);
        else
            ASSERT_EQ(
                say({round % 2 ? "ZREMRANGEBYRANK" : "ZREMRANGEBYSCORE", "z", ends[0], ends[1]}),
                to_string(count));
        EXPECT_LT(last_writes(), kFewWrites);
        model.erase(model.lower_bound(from), model.lower_bound(from + count));
        add(model, from + 100, 100);
        EXPECT_EQ(say({"ZREM", "z", "m" + to_string(from + 500)}), "0");
        for (uint64_t sweeps = prng.below(20); sweeps > 0; --sweeps) {
            pass(100);
            say({"ZCARD", "z"});
        }
        compare(model, prng);
    }
    for (int i = 0; i < 70; ++i) {
        pass(100);
        say({"ZCARD", "z"});
    }
    EXPECT_EQ(last_writes(), 0u);
    EXPECT_EQ(records(Space::Elements), model.size() + 1);
    EXPECT_EQ(records(Space::Order), model.size());
    compare(model, prng);
}

TEST_F(Cuts, LremOfMostElementsWritesThoseThatStay) {
    constexpr uint64_t kRun = kCutLeast - 1, kRuns = 2 * kRebuiltMost / kRun + 1;
    std::string left;
    for (uint64_t run = 0; run < kRuns; ++run) {
        Words words{"RPUSH", "q", to_string(run)};
        words.resize(words.size() + kRun, "x");
        call(words);
        left += run ? ", " + to_string(run) : "0, x, x";
    }
    const std::string most = to_string(kRuns * kRun - 2);
    EXPECT_EQ(say({"LREM", "q", "-" + most, "x"}), most);
    EXPECT_LT(last_writes(), kFewWrites);
    EXPECT_EQ(say({"LRANGE", "q", "0", "-1"}), "[" + left + "]");
}

TEST_F(Cuts, SpopOfMostMembersWritesThoseThatStay) {
    Words words{"SADD", "s"};
    for (uint64_t i = 0; i < kCutLeast + 500; ++i)
        words.push_back(to_string(i));
    call(words);
    Reply all = call({"SPOP", "s", to_string(kCutLeast)});
    EXPECT_EQ(all.items.size(), kCutLeast);
    EXPECT_LT(last_writes(), 500 + kFewWrites);
    std::ranges::move(call({"SMEMBERS", "s"}).items, std::back_inserter(all.items));
    std::set<std::string> seen;
    for (const Reply& item : all.items)
        seen.insert(item.text.str());
    EXPECT_EQ(all.items.size(), seen.size());
    EXPECT_EQ(seen, std::set<std::string>(words.begin() + 2, words.end()));
    EXPECT_EQ(unreachable(), 0U);
}

}  // namespace
}  // namespace asterias::kv
