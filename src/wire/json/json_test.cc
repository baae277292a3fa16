#include "wire/json/json.h"

#include <gtest/gtest.h>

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

}  // namespace
}  // namespace asterias::json
