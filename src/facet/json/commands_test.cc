// The replies of the JSON commands, the syntax of paths, and the limits.
#include <gtest/gtest.h>

#include "facet/all/calls_test_bench.h"

namespace asterias::kv {
namespace {

std::string repeated(std::string_view text, size_t times) {
    std::string all;
    for (size_t i = 0; i < times; ++i)
        all += text;
    return all;
}

class JsonCommands : public CallBench {
protected:
    std::string text(const std::vector<std::string>& words) { return call(words).text.str(); }
    int64_t number(const std::vector<std::string>& words) { return call(words).integer; }
    std::string get(const std::string& path = ".") { return text({"JSON.GET", "k", path}); }
    void set(const std::string& value) {
        ASSERT_EQ(call({"JSON.SET", "k", "$", value}), Reply::ok());
    }
    bool is_refused(const std::vector<std::string>& words) {
        return call(words).kind == Reply::Kind::Error && last_writes() == 0;
    }
};

TEST_F(JsonCommands, NumbersAndStringsHaveOneSpelling) {
    set("[1, 1.0, 1e2, -0.5, 1e15, 1e16, 0.00001, 0.000001, 12.5e300, "
        "18446744073709551615, 18446744073709551616]");
    EXPECT_EQ(get(),
              "[1,1.0,100.0,-0.5,1000000000000000.0,1e16,0.00001,1e-6,1.25e301,"
              "18446744073709551615,1.8446744073709552e19]");
    set(R"("\u0041\/\u00e9\ud83d\ude00\u0001\b\"\\")");
    EXPECT_EQ(get(), R"("A/é😀\u0001\b\"\\")");
    EXPECT_EQ(number({"JSON.STRLEN", "k"}), 12);
}

TEST_F(JsonCommands, WrongTextIsRefusedWithItsPlace) {
    const std::pair<std::string, std::string> cases[] = {
        {"", "EOF while parsing a value at line 1 column 0"},
        {"{", "EOF while parsing an object at line 1 column 1"},
        {"[1", "EOF while parsing a list at line 1 column 2"},
        {"\"ab", "EOF while parsing a string at line 1 column 3"},
        {"hello", "expected value at line 1 column 1"},
        {"foo", "expected ident at line 1 column 2"},
        {"{a:1}", "key must be a string at line 1 column 2"},
        {"[1,\n2,]", "trailing comma at line 2 column 3"},
        {"[1 2]", "expected `,` or `]` at line 1 column 4"},
        {"{\"a\" 1}", "expected `:` at line 1 column 6"},
        {"1 x", "trailing characters at line 1 column 3"},
        {"1e999", "number out of range at line 1 column 5"},
        {"\"\x80\"", "Couldn't parse as UTF-8 string"},
    };
    for (const auto& [given, error] : cases)
        EXPECT_EQ(text({"JSON.SET", "k", "$", given}), error);
    EXPECT_TRUE(is_refused({"JSON.SET", "k", "$", std::string("1\0 2", 4)}));
    EXPECT_TRUE(is_refused({"JSON.SET", "k", "$", "\xEF\xBB\xBF{}"}));
}

TEST_F(JsonCommands, TheLastMemberTakesThePlaceOfARemovedOne) {
    set(R"({"c":1,"a":2,"b":3,"a":4,"d":5})");
    EXPECT_EQ(get(), R"({"c":1,"a":4,"b":3,"d":5})");
    EXPECT_EQ(number({"JSON.DEL", "k", "c"}), 1);
    EXPECT_EQ(get(), R"({"d":5,"a":4,"b":3})");
    EXPECT_EQ(number({"JSON.DEL", "k", "$.*"}), 3);
    EXPECT_EQ(call({"JSON.GET", "k"}), Reply::nil());
}

TEST_F(JsonCommands, PathsSelect) {
    set(R"({"a":[0,1,2,3,4],"o":{"a":"x","b c":{"a":null}},"max":2,)"
        R"("l":[{"n":"Ab","p":1.5},{"n":"cd","p":3,"t":true}]})");
    const std::pair<std::string, std::string> cases[] = {
        {"$..a", R"([[0,1,2,3,4],"x",null])"},
        {"o.a", R"("x")"},
        {"[\"max\"]", "2"},
        {"$.o['b c'].*", "[null]"},
        {"$.a[-1, 0,9]", "[4,0]"},
        {"$.a[1:4:2]", "[1,3]"},
        {"$.a[-2:]", "[3,4]"},
        {"$.a[::99999999999999999999]", "[0]"},
        {"$.a[?(@ > $.max)]", "[3,4]"},
        {"$.a[?@==1.0||@>=3&&@!=4]", "[1,3]"},
        {"$.a[?((@==1||@>=3)&&@<4)]", "[1,3]"},
        {"$.l[?(@.t)].n", R"(["cd"])"},
        {"$.l[?(@.t != true)].n", R"(["Ab"])"},
        {"$.l[?(@.n =~ '(?i)^a')].p", "[1.5]"},
        {"$.l[?(@.n =~ '(')].p", "[]"},
        {"$.l[?(@.n < \"b\")]['p','n']", R"([1.5,"Ab"])"},
        {"$..[?(@.p == $.a[*])].n", R"(["cd"])"},
    };
    for (const auto& [path, found] : cases)
        EXPECT_EQ(get(path), found) << path;
    for (const char* wrong :
         {"", "$.", "$..", "$[", "$[01]", "$[::0]", "$['a]", "$[?()]", "$.a b", "$[?(@==)]"})
        EXPECT_TRUE(get(wrong).starts_with("Error occurred at position")) << wrong;
    EXPECT_EQ(text({"JSON.GET", "k", "max", "$.o.a"}), R"({"max":[2],"$.o.a":["x"]})");
    EXPECT_EQ(text({"JSON.GET", "k", "INDENT", ">", "NEWLINE", "|", "SPACE", "_", "$.o['b c']"}),
              R"([|>{|>>"a":_null|>}|])");
}

TEST_F(JsonCommands, SetAddsOnlyTheLastMemberOfAStaticPath) {
    EXPECT_TRUE(is_refused({"JSON.SET", "k", "$.a", "1"}));
    set(R"({"l":[1]})");
    EXPECT_EQ(call({"JSON.SET", "k", "$.a", "{}", "XX"}), Reply::nil());
    EXPECT_EQ(call({"JSON.SET", "k", "$.a", "{}", "NX"}), Reply::ok());
    EXPECT_EQ(call({"JSON.SET", "k", "$.a", "2", "NX"}), Reply::nil());
    EXPECT_EQ(call({"JSON.SET", "k", "$.b.c", "1"}), Reply::nil());
    EXPECT_TRUE(is_refused({"JSON.SET", "k", "$.l[1]", "1"}));
    EXPECT_TRUE(is_refused({"JSON.SET", "k", "$.*.b", "1"}));
    EXPECT_EQ(call({"JSON.SET", "k", "$..*", "[]"}), Reply::ok());
    EXPECT_EQ(number({"JSON.ARRAPPEND", "k", "a", "1"}), 1);
    EXPECT_EQ(get(), R"({"l":[],"a":[1]})");
}

TEST_F(JsonCommands, MergeFollowsItsRfc) {
    set(R"({"a":{"b":1,"c":2},"d":[1],"e":1})");
    call({"JSON.MERGE", "k", "$", R"({"a":{"b":null,"x":{"y":null}},"d":{"z":[null]},"e":null})"});
    EXPECT_EQ(get(), R"({"a":{"c":2,"x":{}},"d":{"z":[null]}})");
}

TEST_F(JsonCommands, NestedMatchesAreChangedFromTheInside) {
    set(R"({"a":[[1,2],3,[4,5]]})");
    EXPECT_EQ(call({"JSON.ARRPOP", "k", "$..*"}).items[0].text.view(), "[4]");
    EXPECT_EQ(get("a"), "[[1],3]");
    EXPECT_EQ(number({"JSON.DEL", "k", "$.a..[0,0]"}), 1);
    EXPECT_EQ(get("a"), "[3]");
}

TEST_F(JsonCommands, AnErrorTakesBackTheWholeCommand) {
    set("[1,18446744073709551615]");
    EXPECT_TRUE(is_refused({"JSON.NUMINCRBY", "k", "$.*", "1"}));
    EXPECT_TRUE(is_refused({"JSON.MSET", "k", "$", "1", "other", "$.a", "1"}));
    EXPECT_EQ(text({"JSON.NUMPOWBY", "k", "$[0]", "0.5"}), "[1.0]");
    set("[0" + repeated(",0", 200) + "]");
    const std::string part = "\"" + std::string(80'000, 'x') + "\"";
    EXPECT_TRUE(is_refused({"JSON.MSET", "other", "$", "1", "k", "$.*", part}));
}

TEST_F(JsonCommands, IntegersStayExact) {
    set(R"({"n":9223372036854775806,"l":[9223372036854775807],"p":-3})");
    EXPECT_EQ(text({"JSON.NUMINCRBY", "k", "n", "1"}), "9223372036854775807");
    EXPECT_TRUE(is_refused({"JSON.NUMINCRBY", "k", "n", "1"}));
    EXPECT_EQ(text({"JSON.NUMINCRBY", "k", "l[0]", "2"}), "9223372036854775809");
    EXPECT_EQ(number({"JSON.ARRINDEX", "k", "l", "9223372036854775808"}), -1);
    EXPECT_EQ(text({"JSON.NUMPOWBY", "k", "p", "39"}), "-4052555153018976267");
}

TEST_F(JsonCommands, DepthIsBounded) {
    const auto nested = [](size_t depth) { return repeated("[", depth) + repeated("]", depth); };
    EXPECT_TRUE(is_refused({"JSON.SET", "k", "$", nested(128)}));
    set(nested(127));
    EXPECT_EQ(get(), nested(127));
    EXPECT_TRUE(is_refused({"JSON.ARRAPPEND", "k", "$", nested(127)}));
    EXPECT_TRUE(is_refused({"JSON.GET", "k", "$" + repeated("[?@", 33) + repeated("]", 33)}));
}

TEST_F(JsonCommands, WorkAndRepliesAreBounded) {
    set("[\"" + std::string(200'000, 'x') + "\"]");
    const std::string again = "[0" + repeated(",0", 5000) + "]";
    EXPECT_TRUE(is_refused({"JSON.GET", "k", "$" + again}));
    EXPECT_TRUE(is_refused({"JSON.TYPE", "k", "$[?($" + again + " < $[0])]"}));
}

}  // namespace
}  // namespace asterias::kv
