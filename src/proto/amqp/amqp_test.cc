#include <gtest/gtest.h>

#include "proto/amqp/frame.h"
#include "proto/amqp/table.h"

namespace asterias::amqp {
namespace {

Bytes table_of(std::string_view json) { return table_from_json(Bytes::copy(json)).value(); }

TEST(AmqpFrame, ABodyIsSplitAtFrameMaxAndReadBackFromAnyPrefix) {
    const Bytes body = Bytes::copy(std::string(10'000, 'b'));
    Chain out;
    write_content(out, 7, Properties().write().view(), body, kFrameBytesMin);
    const Bytes wire = out.flatten();
    std::string joined;
    for (size_t at = 0; at < wire.size();) {
        const Frame frame = read_frame(wire, at, kFrameBytesMin).value();
        ASSERT_TRUE(frame.is_whole);
        EXPECT_EQ(frame.channel, 7);
        EXPECT_LE(frame.bytes, kFrameBytesMin);
        for (size_t cut = 0; cut < frame.bytes; ++cut) {
            const Frame part = read_frame(wire.slice(0, at + cut), at, kFrameBytesMin).value();
            ASSERT_TRUE(!part.is_whole && part.bytes > cut);
        }
        if (frame.type == FrameType::Body) joined += frame.payload.view();
        at += frame.bytes;
    }
    EXPECT_EQ(joined, body.view());
}

TEST(AmqpFrame, ALengthAboveFrameMaxIsRefusedBeforeItsPayloadComes) {
    const Bytes head = Writer().u8(1).u16(0).u32(kFrameBytesMin + 1).take();
    EXPECT_EQ(read_frame(head, 0, kFrameBytesMin).error().code, Code::FrameError);
}

TEST(AmqpFrame, AReplyTextIsCutBetweenCharacters) {
    std::string text = "x";
    for (int i = 0; i < 200; ++i)
        text += "é";
    const std::string shown = Fault{Code::NotFound, text + "x"}.reply_text();
    EXPECT_TRUE(shown.starts_with("NOT_FOUND - xé"));
    EXPECT_TRUE(shown.ends_with("é"));
    EXPECT_LE(shown.size(), kShortTextBytesMax);
}

TEST(AmqpTable, JsonSurvivesATable) {
    constexpr std::string_view kText = R"({"a":-1,"b":[true,null,1.5,{"c":"d"}]})";
    EXPECT_EQ(to_json(read_table(table_of(kText))), kText);
}

TEST(AmqpTable, IntegersAreEqualWhateverTheirWidthAndPlace) {
    const Bytes narrow =
        Writer().short_text("b").u8('s').u16(0xFFFE).short_text("a").u8('B').u8(200).take();
    EXPECT_EQ(read_table(narrow)[0].integer(), -2);
    EXPECT_EQ(fingerprint_of(narrow), fingerprint_of(table_of(R"({"a":200,"b":-2})")));
    EXPECT_NE(fingerprint_of(narrow), fingerprint_of(table_of(R"({"a":200,"b":2})")));
}

TEST(AmqpTable, DepthIsBounded) {
    Bytes table;
    for (size_t depth = 1; depth <= kTableDepthMax; ++depth) {
        EXPECT_TRUE(is_table(table));
        table = write_table({{Bytes::literal("a"), 'F', table}});
    }
    EXPECT_FALSE(is_table(table));
}

TEST(AmqpProperties, EveryCutOfThemIsRefused) {
    Properties all;
    all[Property::ContentType] = Bytes::literal("text/plain");
    all[Property::Headers] = table_of(R"({"n":1})");
    all[Property::Priority] = Writer().u8(5).take();
    all[Property::Timestamp] = Writer().u64(9).take();
    const Bytes wire = all.write();
    EXPECT_EQ(Properties::read(wire)->to_json(),
              R"({"content_type":"text/plain","headers":{"n":1},"priority":5,"timestamp":9})");
    for (size_t size = 0; size < wire.size(); ++size)
        EXPECT_FALSE(Properties::read(wire.slice(0, size)));
}

}  // namespace
}  // namespace asterias::amqp
