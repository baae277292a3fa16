#include "app/config/toml_document.h"

#include <gtest/gtest.h>

namespace asterias::config {
namespace {

std::string json_or_refusal(const std::string& text) {
    const auto read = read_toml(text, "f.toml");
    return read ? read->json : read.error().context;
}

std::string repeated_text(const std::string& part, size_t times) {
    std::string all;
    while (times-- > 0)
        all += part;
    return all;
}

TEST(TomlDocument, MembersKeepTheOrderOfTheFile) {
    EXPECT_EQ(json_or_refusal("\xef\xbb\xbfz = 1\r\na = [true, 0.5, {y = 'y', x = \"\\n\"}]\r\n"
                              "[t.second]\n[t.first]\n[[s]]\nn = -2\n[[s]]\n"),
              R"({"z":1,"a":[true,0.5,{"y":"y","x":"\n"}],)"
              R"("t":{"second":{},"first":{}},"s":[{"n":-2},{}]})");
}

TEST(TomlDocument, AMistakeHasTheLineOfItsValueOrOfTheTableAroundIt) {
    const auto read = read_toml("\n[service.\"a/b\"]\nx = [\n1,\n2]\n[[s]]\n[[s]]\n", "f.toml");
    ASSERT_TRUE(read);
    EXPECT_EQ(read->explain({"/service/a~1b/x", "no"}), "f.toml:3: no");
    EXPECT_EQ(read->explain({"/service/a~1b/x/1", "no"}), "f.toml:5: no");
    EXPECT_EQ(read->explain({"/service/a~1b/missing", "no"}), "f.toml:2: no");
    EXPECT_EQ(read->explain({"/s/1/missing", "no"}), "f.toml:7: no");
    EXPECT_EQ(read->explain({"nonsense", "no"}), "f.toml:1: no");
}

TEST(TomlDocument, WhatJsonCannotHoldIsRefusedWithItsLine) {
    EXPECT_TRUE(json_or_refusal("a = 1\nb = 10s").starts_with("f.toml:2: this is not TOML"));
    EXPECT_TRUE(json_or_refusal("\nb = 2020-01-01").starts_with("f.toml:2: a date"));
    EXPECT_TRUE(json_or_refusal("b = nan").starts_with("f.toml:1: a date"));
    EXPECT_TRUE(json_or_refusal("\xff\xfe").contains("UTF-16"));
}

TEST(TomlDocument, SizeAndDepthAreBounded) {
    const std::string deep = repeated_text("a.", 500'000) + "a";
    EXPECT_TRUE(json_or_refusal("[" + deep + "]").contains("toml-depth-max"));
    EXPECT_TRUE(json_or_refusal("s = '''a''''\nt = \"\\\"\" # '\n" + deep + " = 1")
                    .starts_with("f.toml:3: values are nested"));
    EXPECT_TRUE(json_or_refusal("a = " + std::string(30, '[') + std::string(30, ']'))
                    .contains("toml-depth-max"));
    EXPECT_FALSE(read_toml("a = " + std::string(500'000, '['), "f"));
    EXPECT_TRUE(json_or_refusal(std::string(kTomlBytesMax + 1, ' ')).contains("toml-bytes-max"));
    EXPECT_TRUE(read_toml("a = '" + deep + "' # " + deep, "f"));
}

TEST(TomlDocument, AValueIsWrittenAsItIsRead) {
    const std::string json = R"({"a b":{"x":["\"\\\n",1,false],"":{}}})";
    const json::Value value = json::parse_or_null(json);
    EXPECT_EQ(json_or_refusal(toml_key("a b") + " = " + toml_value(value["a b"])), json);
}

}  // namespace
}  // namespace asterias::config
