#include <gtest/gtest.h>

#include "proto/kafka/messages.h"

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
    Reader in(Writer()
                  .count(kElementsMax)
                  .count(1)
                  .raw(Bytes::copy(std::string(2 * kElementsMax, 0)))
                  .take());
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

TEST(KafkaMessages, AVersionHasOnlyItsOwnFields) {
    const auto written = [](int16_t version) {
        return frame_request(version, heartbeat::Request{"g", 7, "m", "i"}, "c").str().substr(12);
    };
    EXPECT_EQ(written(2), "\0\1c\0\1g\0\0\0\7\0\1m"s);
    EXPECT_EQ(written(3), "\0\1c\0\1g\0\0\0\7\0\1m\0\1i"s);
    EXPECT_EQ(written(4), "\0\1c\0\2g\0\0\0\7\2m\2i\0"s);
}

TEST(KafkaMessages, AMissingFieldHasItsPresetAndNullDiffersFromEmpty) {
    Reader all(Bytes::literal("\xff\xff\xff\xff"sv)), none(Bytes::literal("\0\0\0\0\0"sv));
    const auto of_all = read_message<metadata::Request>(all, 1);
    const auto of_none = read_message<metadata::Request>(none, 4);
    EXPECT_TRUE(all.ok() && !of_all.topics && of_all.may_create);
    EXPECT_TRUE(none.ok() && of_none.topics && !of_none.may_create);
}

}  // namespace
}  // namespace asterias::kafka
