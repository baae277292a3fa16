// Large arrays and objects, against a model. They grow into levels of pages, and shrink again.
#include <gtest/gtest.h>

#include "base/prng.h"
#include "base/text.h"
#include "facet/all/calls_test_bench.h"

namespace asterias::kv {
namespace {

class JsonPages : public CallBench {
protected:
    std::string get(const std::string& path) { return call({"JSON.GET", "k", path}).text.str(); }
    void change(const std::vector<std::string>& words) {
        const Reply reply = call(words);
        ASSERT_NE(reply.kind, Reply::Kind::Error) << words[0] << ": " << reply.text.view();
    }
    void expect_text(const std::string& path, const std::string& text) {
        ASSERT_TRUE(get(path) == text);
        ASSERT_EQ(call({"JSON.DEBUG|MEMORY", "memory", "k", path}).integer, std::ssize(text));
    }
    size_t below(size_t bound) { return prng_.next() % bound; }
    // Some values have pages of their own.
    std::string any_value() {
        const size_t draw = below(400);
        if (draw == 0) return "[" + join_text(std::vector<std::string>(700, "1"), ",") + "]";
        if (draw == 1) return "{\"s\":\"" + std::string(5000, 's') + "\"}";
        return draw < 40 ? "\"" + std::string(below(900), 'x') + "\"" : std::to_string(draw);
    }

private:
    Prng prng_{7};
};

TEST_F(JsonPages, AnArrayEqualsItsModel) {
    std::vector<std::string> model;
    const auto at = [&model](size_t index) {
        return model.begin() + static_cast<ptrdiff_t>(index);
    };
    change({"JSON.SET", "k", "$", R"({"a":[],"z":0})"});
    for (int round = 0; round < 300; ++round) {
        const size_t index = below(model.size() + 1);
        const std::string word = std::to_string(index);
        if (const size_t draw = below(8); draw < 3 || index == model.size()) {
            std::vector<std::string> words{"JSON.ARRINSERT", "k", "a", word};
            for (size_t left = 1 + below(round < 150 && draw == 0 ? 1500 : 3); left > 0; --left)
                words.push_back(any_value());
            model.insert(at(index), words.begin() + 4, words.end());
            change(words);
        } else if (draw < 5) {
            ASSERT_EQ(call({"JSON.ARRPOP", "k", "a", word}).text.view(), model[index]);
            model.erase(at(index));
        } else if (draw < 7) {
            change({"JSON.SET", "k", "a[" + word + "]", model[index] = any_value()});
        } else if (round > 100) {
            const size_t from = index / 4, to = model.size() - below(model.size() / 4 + 1);
            change({"JSON.ARRTRIM", "k", "a", std::to_string(from), std::to_string(to - 1)});
            model = {at(from), at(to)};
        }
        if (round % 20 == 0) expect_text("a", "[" + join_text(model, ",") + "]");
    }
    change({"JSON.ARRAPPEND", "k", "a", "\"" + std::string(9000, 'x') + "\""});
    change({"JSON.SET", "k", "z", "\"" + std::string(9000, 'x') + "\""});
    change({"JSON.CLEAR", "k", "a"});
    EXPECT_LE(elements() - garbage(), 8u) << "only the pages of the root and of its index are left";
    EXPECT_EQ(unreachable(), 0u);
}

TEST_F(JsonPages, AnObjectEqualsItsModel) {
    using Member = std::pair<std::string, std::string>;
    const auto text_of = [](const std::vector<Member>& members) {
        return "{" +
               join_text(members, ",",
                         [](const Member& m) { return "\"" + m.first + "\":" + m.second; }) +
               "}";
    };
    std::vector<Member> model;
    change({"JSON.SET", "k", "$", R"({"o":{},"z":0})"});
    for (int round = 0; round < 120; ++round) {
        std::vector<Member> patch;
        const size_t first = below(2000), count = round % 4 == 0 ? below(1200) : 1;
        for (size_t i = first; i < first + count; ++i) {
            const std::string name = std::string(i % 3 * 30, 'n') + std::to_string(i * 7919 % 2000);
            const bool removes = below(4) < (round < 60 ? 1 : 4);
            std::string value = removes ? "null" : any_value();
            const auto old = std::ranges::find(model, name, &Member::first);
            if (old == model.end()) {
                if (!removes) model.emplace_back(name, value);
            } else if (removes) {
                std::swap(*old, model.back());
                model.pop_back();
            } else {
                old->second = value;
            }
            patch.emplace_back(name, std::move(value));
        }
        change({"JSON.MERGE", "k", "o", text_of(patch)});
        if (round % 8 == 0) expect_text("o", text_of(model));
        if (model.empty()) continue;
        const Member& some = model[below(model.size())];
        ASSERT_EQ(get("o." + some.first), some.second);
    }
    change({"JSON.DEL", "k", "$.o.*"});
    expect_text(".", R"({"o":{},"z":0})");
    EXPECT_EQ(unreachable(), 0u);
}

TEST_F(JsonPages, PagesThatWerePrintedCanBeReadAgain) {
    const std::string list = "[" + join_text(std::vector<std::string>(2000, "[1]"), ",") + "]";
    change({"JSON.SET", "k", "$", "[" + list + "]"});
    EXPECT_TRUE(get("$[0,0]") == "[" + list + "," + list + "]");
    EXPECT_TRUE(call({"JSON.GET", "k", "$[0][700]", "$[0]"}).text.view() ==
                R"({"$[0][700]":[[1]],"$[0]":[)" + list + "]}");
}

TEST_F(JsonPages, AChangeOfOneMemberWritesFewPages) {
    std::string text = "{";
    for (int i = 0; i < 100'000; ++i)
        text += "\"m" + std::to_string(i) + "\":{\"n\":1},";
    text.back() = '}';
    change({"JSON.SET", "k", "$", text});
    change({"JSON.NUMINCRBY", "k", "$.m54321.n", "1"});
    EXPECT_EQ(last_writes(), 2u);
    change({"JSON.SET", "k", "$.m5x", "1"});
    EXPECT_LE(last_writes(), 6u);
    change({"JSON.DEL", "k", "$.m7"});
    EXPECT_LE(last_writes(), 10u);
    EXPECT_EQ(get("$[?(@.n > 1)]"), R"([{"n":2}])");
    EXPECT_EQ(get("m5x"), "1");
}

}  // namespace
}  // namespace asterias::kv
