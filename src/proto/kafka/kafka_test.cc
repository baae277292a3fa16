#include <gtest/gtest.h>

#include "proto/kafka/frame.h"

namespace asterias::kafka {
namespace {

using namespace std::literals;

TEST(KafkaBytes, LengthsAreCompactOnlyInFlexibleVersions) {
    const auto written = [](bool is_flexible) {
        return Writer(is_flexible).text("ab").null_text().count(1).i16(-2).tags().take().str();
    };
    EXPECT_EQ(written(false), "\0\2ab\xff\xff\0\0\0\1\xff\xfe"s);
    EXPECT_EQ(written(true), "\3ab\0\2\xff\xfe\0"s);
}

TEST(KafkaBytes, LargePiecesKeepTheirPlace) {
    const Bytes large = Bytes::copy(std::string(5000, 'x'));
    for (const bool is_flexible : {false, true}) {
        Writer out(is_flexible);
        const size_t size = out.i8(1).bytes(large).bytes(large).i64(-3).size();
        const Bytes all = out.take();
        EXPECT_EQ(all.size(), size);
        Reader in(all, is_flexible);
        EXPECT_EQ(in.i8(), 1);
        EXPECT_EQ(in.bytes(), large);
        EXPECT_EQ(in.bytes(), large);
        EXPECT_EQ(in.i64(), -3);
        EXPECT_TRUE(in.ok());
    }
}

TEST(KafkaBytes, ALengthBeyondTheInputFails) {
    for (const auto bad : {"\x7f\xff\xff\xff"sv, "\xff\xff\xff\xfe"sv, "\0\0\0\2a"sv, "\0\0"sv}) {
        Reader in(Bytes::literal(bad));
        EXPECT_EQ(in.count(), 0);
        EXPECT_FALSE(in.ok());
    }
}

TEST(KafkaBytes, AllArraysShareOneLimit) {
    Reader in(
        Writer().count(kElementsMax).count(1).raw(Bytes::copy(std::string(200'000, 0))).take());
    EXPECT_EQ(in.count(), kElementsMax);
    EXPECT_EQ(in.count(), 0);
    EXPECT_FALSE(in.ok());
}

TEST(KafkaBytes, UnknownTagsAreSkipped) {
    Reader in(Bytes::literal("\1\7\2xy\5"), true);
    in.tags();
    EXPECT_EQ(in.i8(), 5);
}

TEST(KafkaFrame, OnlyApiVersionsHasNoTagsInAFlexibleHeader) {
    const auto framed = [](ApiKey key) {
        Chain out;
        write_response(out, {key, 3, 9}, true, Writer(true).i8(7));
        return out.flatten().str();
    };
    EXPECT_EQ(framed(ApiKey::ApiVersions), "\0\0\0\5\0\0\0\x09\7"s);
    EXPECT_EQ(framed(ApiKey::InitProducerId), "\0\0\0\6\0\0\0\x09\0\7"s);
}

}  // namespace
}  // namespace asterias::kafka
