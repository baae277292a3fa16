// Deadlines of fields, against a map that forgets each field on time.
#include "base/prng.h"
#include "facet/all/calls_test_bench.h"

namespace asterias::kv {
namespace {

using std::to_string;

class FieldDeadlines : public CallBench {
protected:
    struct Timed {
        std::string value;
        int64_t left_ms = 0;  // or 0 for ever
    };

    void wait(int64_t ms) {
        pass(ms);
        for (auto it = model.begin(); it != model.end();)
            it = it->second.left_ms && (it->second.left_ms -= ms) <= 0 ? model.erase(it) : ++it;
    }
    void set_many(uint64_t first, uint64_t count, int64_t ms) {
        std::vector<std::string> words{"HSETEX",      "h",      "PX",
                                       to_string(ms), "FIELDS", to_string(count)};
        for (uint64_t i = first; i < first + count; ++i) {
            words.insert(words.end(), {to_string(i), "0"});
            model[to_string(i)] = {"0", ms};
        }
        ASSERT_EQ(say(words), "1");
    }
    void compare_all() {
        const Reply all = call({"HGETALL", "h"});
        ASSERT_EQ(all.items.size(), 2 * model.size());
        for (size_t i = 0; i < all.items.size(); i += 2)
            ASSERT_EQ(all.items[i + 1].text.str(), model.at(all.items[i].text.str()).value);
    }
    void step(Prng& prng, uint64_t names) {
        const std::string f = to_string(prng.below(names));
        const auto ms = static_cast<int64_t>(1 + prng.below(100));
        const bool there = model.contains(f);
        const int64_t left = there ? model[f].left_ms : 0;
        switch (prng.below(10)) {
            case 0:
                model[f] = {"7"};
                ASSERT_EQ(say({"HSET", "h", f, "7"}), there ? "0" : "1");
                break;
            case 1:
                if (there) model[f].left_ms = ms;
                ASSERT_EQ(say({"HPEXPIRE", "h", to_string(ms), "FIELDS", "1", f}),
                          there ? "[1]" : "[-2]");
                break;
            case 2:
                if (there) model[f].left_ms = 0;
                ASSERT_EQ(say({"HPERSIST", "h", "FIELDS", "1", f}), !there ? "[-2]"
                                                                    : left ? "[1]"
                                                                           : "[-1]");
                break;
            case 3:
                ASSERT_EQ(call({"HPTTL", "h", "FIELDS", "1", f}).items.at(0).integer, !there ? -2
                                                                                      : left ? left
                                                                                             : -1);
                break;
            case 4:
                model[f].value = to_string(there ? std::stoi(model[f].value) + 1 : 1);
                ASSERT_EQ(say({"HINCRBY", "h", f, "1"}), model[f].value);
                break;
            case 5:
                ASSERT_EQ(say({"HDEL", "h", f}), to_string(model.erase(f)));
                break;
            case 6:
                ASSERT_EQ(shown(transaction({{"HLEN", "h"}, {"EXISTS", "h"}})),
                          "[" + to_string(model.size()) + (model.empty() ? ", 0]" : ", 1]"));
                break;
            case 7:
                for (const Reply& name : call({"HRANDFIELD", "h", ms % 2 ? "3" : "-3"}).items)
                    ASSERT_TRUE(model.contains(name.text.str()));
                break;
            case 8:
                return prng.chance(0.3) ? set_many(0, 1 + prng.below(names), ms) : compare_all();
            default:
                wait(ms / 2);
        }
    }

    std::map<std::string, Timed> model;
};

TEST_F(FieldDeadlines, FollowAMap) {
    for (const uint64_t names : {3, 30, 200, 3000}) {
        SCOPED_TRACE(names);
        Prng prng(names);
        say({"DEL", "h"});
        model.clear();
        for (int i = 0; i < 1500; ++i)
            ASSERT_NO_FATAL_FAILURE(step(prng, names)) << "step " << i;
        EXPECT_EQ(unreachable(), 0u);
    }
}

TEST_F(FieldDeadlines, ManyFieldsGoAtOnceAndDoNotReturnWithAnEarlierClock) {
    set_many(0, 10'000, 100);
    say({"HSET", "h", "stays", "1"});
    pass(100);
    EXPECT_EQ(say({"HLEN", "h"}), "1");
    EXPECT_LT(last_writes(), 1100u);
    pass(-50);
    EXPECT_EQ(say({"HGETALL", "h"}), "[stays, 1]");
    EXPECT_EQ(say({"HRANDFIELD", "h", "-2"}), "[stays, stays]");
    EXPECT_EQ(say({"HDEL", "h", "stays"}), "1");
    EXPECT_EQ(say({"EXISTS", "h"}), "0");
}

TEST_F(FieldDeadlines, StayWithTheirKey) {
    set_many(0, 300, 100);
    say({"EXPIRE", "h", "50"});
    say({"RENAME", "h", "renamed"});
    say({"COPY", "renamed", "copy"});
    pass(99);
    EXPECT_EQ(say({"EXISTS", "renamed", "copy"}), "2");
    pass(1);
    EXPECT_EQ(say({"EXISTS", "renamed", "copy"}), "0");
    EXPECT_EQ(garbage(), 2u);
}

TEST_F(FieldDeadlines, HaveConditions) {
    say({"HSET", "h", "a", "1", "b", "2"});
    EXPECT_EQ(say({"HEXPIRE", "h", "10", "nx", "FIELDS", "3", "a", "a", "c"}), "[1, 0, -2]");
    EXPECT_EQ(say({"HEXPIRE", "h", "20", "GT", "FIELDS", "2", "a", "b"}), "[1, 0]");
    EXPECT_EQ(say({"HEXPIRE", "h", "25", "XX", "FIELDS", "2", "a", "b"}), "[1, 0]");
    EXPECT_EQ(say({"HEXPIRE", "h", "30", "LT", "FIELDS", "2", "a", "b"}), "[0, 1]");
    EXPECT_EQ(say({"HSETEX", "h", "FXX", "KEEPTTL", "FIELDS", "1", "a", "3"}), "1");
    EXPECT_EQ(say({"HSETEX", "h", "FNX", "FIELDS", "2", "c", "4", "a", "4"}), "0");
    EXPECT_EQ(say({"HGETEX", "h", "PERSIST", "FIELDS", "2", "b", "c"}), "[2, (nil)]");
    EXPECT_EQ(say({"HTTL", "h", "FIELDS", "2", "a", "b"}), "[25, -1]");
    EXPECT_EQ(say({"HEXPIRE", "h", "0", "FIELDS", "1", "b"}), "[2]");
    EXPECT_EQ(say({"HGETDEL", "h", "FIELDS", "2", "a", "b"}), "[3, (nil)]");
    EXPECT_EQ(say({"HEXPIRE", "h", "99999999999999", "FIELDS", "1", "a"}),
              "(error) ERR invalid expire time in 'hexpire' command");
    EXPECT_EQ(call({"HTTL", "h", "FIELDS", "2", "a"}).kind, Reply::Kind::Error);
}

}  // namespace
}  // namespace asterias::kv
