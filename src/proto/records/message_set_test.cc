#include "proto/records/message_set.h"

#include <gtest/gtest.h>

#include "base/big_endian.h"

namespace asterias::records::message_set_test {
namespace {

std::vector<Record> sample() {
    return {{0, 5000, Bytes::literal("a"), Bytes::literal("first")},
            {1, 9000, std::nullopt, Bytes::literal("")},
            {2, 7000, Bytes::literal("c"), std::nullopt}};
}

Bytes messages_of(const Bytes& batches, const Conversion& conversion) {
    return to_message_set(batches, conversion).value().messages;
}

std::vector<Record> records_of(const Bytes& messages) {
    return read_records(from_message_set(messages).value().bytes).value();
}

Bytes placed(const Bytes& batch, int64_t offset) {
    BytesBuilder out;
    append_at(out, batch.view(), offset);
    return out.take();
}

TEST(MessageSet, KeepsKeysAndValuesAndOnlyFormat1KeepsTimes) {
    const Bytes batch = build(sample(), {.codec = Codec::Zstd}).bytes;
    std::vector<Record> expected = sample();
    EXPECT_TRUE(records_of(messages_of(batch, {1, 0, SIZE_MAX})) == expected);
    for (Record& record : expected)
        record.timestamp = kNoTime;
    EXPECT_TRUE(records_of(messages_of(batch, {0, 0, SIZE_MAX})) == expected);
    EXPECT_FALSE(is_message_set(batch.view()));
}

TEST(MessageSet, BeginsAtTheOffsetAndHasOneMessageAboveItsLimit) {
    const Bytes one = messages_of(placed(build(sample()).bytes, 100), {1, 101, 1});
    EXPECT_TRUE(is_message_set(one.view()));
    EXPECT_EQ(from_big_endian(one.view().substr(0, 8)), 101u);
    EXPECT_EQ(records_of(one).size(), 1u);
}

TEST(MessageSet, ADamagedOrCutMessageIsRefused) {
    const std::string good = messages_of(build(sample()).bytes, {1, 0, 1}).str();
    for (size_t at = 8; at < good.size(); ++at) {
        std::string bad = good;
        bad[at] ^= 1;
        EXPECT_FALSE(from_message_set(Bytes::copy(bad))) << at;
        EXPECT_FALSE(from_message_set(Bytes::copy(good.substr(0, at)))) << at;
    }
}

TEST(MessageSet, MarkersAndCompactedRecordsHaveNoMessages) {
    const Bytes first =
        filter(build(sample()).bytes, [](const Record& one) { return one.offset == 1; }).value();
    const Bytes both = Bytes::copy(first.str() + placed(build_marker({1, 0}, true, 0), 3).str());
    EXPECT_EQ(end_without_messages(both, 1), std::nullopt);
    EXPECT_EQ(end_without_messages(both, 2), 4);
    EXPECT_TRUE(messages_of(both, {1, 2, SIZE_MAX}).empty());
}

TEST(MessageSet, TheChecksumOfAnLz4HeaderIsCorrected) {
    const Bytes good = compress(Codec::Lz4, Bytes::literal("some messages"));
    std::string bad = good.str();
    bad[6] ^= 1;
    EXPECT_EQ(with_lz4_header_checksum(Bytes::copy(bad)), good);
}

}  // namespace
}  // namespace asterias::records::message_set_test
