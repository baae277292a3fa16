#include "wire/json/json.h"

#include <cmath>

#include <gtest/gtest.h>

#include "wire/json/writer.h"

namespace asterias::json {
namespace {

Result<Value> read(std::string_view text) { return parse(Bytes::copy(text)); }

TEST(Json, EscapesAreDecodedAndNumbersKeepTheirDigits) {
    const Value value =
        read(R"( {"a": ["\u00e9\u20AC\ud83d\udd11\n\/", 9007199254740993, -0.10e+2]} )").value();
    const auto& items = value.find("a")->items;
    EXPECT_EQ(items.at(0).text.view(), "é€🔑\n/");
    EXPECT_EQ(items.at(1).text.view(), "9007199254740993");
    EXPECT_EQ(items.at(2).text.view(), "-0.10e+2");
}

TEST(Json, TextOutsideTheGrammarIsRefusedWithItsPosition) {
    for (const char* text :
         {"", "[1,]", "[01]", "1.", "-", "1e", "{\"a\"}", "{a:1}", "[] []", "nul", "\"a", "\"\n\"",
          "\"\\", R"("\x")", R"("\u12")", R"("\ud800")", R"("\udc00\udc00")", "\"\xff\""})
        EXPECT_FALSE(read(text)) << text;
    EXPECT_EQ(read("[1 2]").error().context, "expected ',' or ']' at byte 4");
    for (const size_t depth : {kDepthMax, kDepthMax + 1})
        EXPECT_EQ(read(std::string(depth, '[') + std::string(depth, ']')).has_value(),
                  depth == kDepthMax);
}

TEST(Json, OnlyTheShortestFormOfARealCharacterIsUtf8) {
    EXPECT_TRUE(is_utf8("\x7f\xc2\x80\xe0\xa0\x80\xed\x9f\xbf\xf0\x90\x80\x80\xf4\x8f\xbf\xbf"));
    for (const char* bytes : {"\x80", "\xc1\xbf", "\xe0\x9f\xbf", "\xed\xa0\x80", "\xe2\x82",
                              "\xf0\x8f\xbf\xbf", "\xf4\x90\x80\x80"})
        EXPECT_FALSE(is_utf8(bytes)) << json::quoted(bytes);
}

TEST(Json, Base64IsReadAsCommonToolsWriteIt) {
    EXPECT_EQ(to_base64("\xfb\xff\xfe!"), "+//+IQ==");
    for (const char* text : {"+//+IQ==", "-__-IQ", "+//+\r\nIQ==\n"})
        EXPECT_EQ(from_base64(text), "\xfb\xff\xfe!");
    for (const char* text : {"A", "AA=A", "A A"})
        EXPECT_FALSE(from_base64(text)) << text;
}

TEST(Json, GettersReadWhatIsMissingOrOfAnotherKindAsEmpty) {
    const Value value = parse_or_null(
        R"({"n":18446744073709551615,"d":2.5,"s":"7","t":true,"z":null,"a":[{"n":1}],)"
        R"("o":{"n":2}})");
    EXPECT_EQ(value.number("n"), UINT64_MAX);
    EXPECT_EQ(value.number("d"), 2U);
    EXPECT_EQ(value.decimal("d"), 2.5);
    EXPECT_EQ(value.string("s") + value.string("d") + value.string("z"), "72.5");
    EXPECT_TRUE(value.boolean("t"));
    EXPECT_EQ(value.array("a")[0].number("n"), 1U);
    EXPECT_EQ(value["o"].number("n"), 2U);
    EXPECT_EQ(value.number("s") + value["x"]["y"].number("n") + value.array("o").size(), 0U);
    EXPECT_FALSE(value.boolean("n") || value.has("x") || parse_or_null("<html>").has("n"));
}

TEST(JsonWriter, FieldsKeepTheirOrder) {
    const std::vector<std::string> words{"a", "bc"};
    Object object = Object().add("z", 1).add("a\"", "x\n\xff").add("t", true).add("0", nullptr);
    object.add("words", Array::of(words)).add("sizes", Array::of(words, &std::string::size));
    object.merge(Object()).merge(Object().add("in", Object().add("none", Array())));
    EXPECT_EQ(object.text(), R"({"z":1,"a\"":"x\n�","t":true,"0":null,"words":["a","bc"],)"
                             R"("sizes":[1,2],"in":{"none":[]}})");
    EXPECT_EQ(Object().merge(object).text(), object.text());
}

TEST(JsonWriter, EveryKindOfValueIsWritten) {
    Array numbers = Array().add(INT64_MIN).add(UINT64_MAX).add(uint8_t{7}).add(Exact{INT64_MAX});
    EXPECT_EQ(numbers.text(),
              R"([-9223372036854775808,18446744073709551615,7,"9223372036854775807"])");
    Array others = Array().add(Fixed{2.0 / 3, 2}).add(Fixed{-1.6, 0}).add(Fixed{NAN, 1});
    others.add(std::optional<int>()).add(std::optional("x")).add(Data{"\xff"}).add(Raw{"[1]"});
    EXPECT_EQ(others.text(), R"([0.67,-2,null,null,"x",{"base64":"/w=="},[1]])");
    EXPECT_TRUE(read(Array().add(Fixed{-1.7e308, 17}).text()));
}

TEST(JsonWriter, TextCannotSteerATerminal) {
    EXPECT_EQ(json::quoted("\x1b\x7f\xc2\x9b\xc2\xa0\"\n"),
              "\"\\u001b\\u007f\\u009b\xc2\xa0\\\"\\n\"");
}

TEST(JsonWriter, AListingHasOneItemOnEachLine) {
    Listing listing;
    std::string text = Listing::begin(Object().add("a", 1), "all");
    text += listing.item(Object());
    text += listing.item(Array());
    EXPECT_EQ(text + Listing::end(Object().add("b", 2)), "{\"a\":1,\"all\":[\n{},\n[]],\"b\":2}\n");
    EXPECT_EQ(Listing::begin({}, "none") + Listing::end(), "{\"none\":[]}\n");
}

}  // namespace
}  // namespace asterias::json
