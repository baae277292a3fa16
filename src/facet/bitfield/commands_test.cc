// Integers in strings, against a row of booleans.
#include "base/prng.h"
#include "facet/all/calls_test_bench.h"
#include "facet/bitmap/bitmap.h"

namespace asterias::kv {
namespace {

using std::to_string;

class BitFields : public CallBench {};

TEST_F(BitFields, OverlappingFieldsFollowARowOfBitsAcrossTheEndsOfPieces) {
    Prng prng(1);
    std::vector<bool> model(4 * 8 * kPieceBytes);
    for (int step = 0; step < 200; ++step) {
        std::vector<std::string> words = {"BITFIELD", "k"};
        Reply expected = Reply::list();
        for (int i = 0; i < 5; ++i) {
            const uint64_t at = (1 + prng.below(1 + step / 70)) * 8 * kPieceBytes - prng.below(130);
            const uint64_t width = 1 + prng.below(63), increment = prng.next() >> 1;
            uint64_t value = 0;
            for (uint64_t bit = 0; bit < width; ++bit)
                value = 2 * value + model[at + bit];
            value = (value + increment) % (uint64_t{1} << width);
            for (uint64_t bit = 0; bit < width; ++bit)
                model[at + bit] = value >> (width - 1 - bit) & 1;
            words.insert(words.end(),
                         {"INCRBY", "u" + to_string(width), to_string(at), to_string(increment)});
            expected.items.push_back(Reply::number(static_cast<int64_t>(value)));
        }
        ASSERT_EQ(say(words), shown(expected)) << step;
    }
    EXPECT_EQ(call({"BITCOUNT", "k"}).integer, std::ranges::count(model, true));
}

TEST_F(BitFields, TheWidestFieldWrapsSaturatesOrFails) {
    const std::string most = to_string(INT64_MAX), least = to_string(INT64_MIN);
    const auto one_more = [&](const std::string& overflow) {
        call({"BITFIELD", "k", "SET", "i64", "3", most});
        return say({"BITFIELD", "k", "OVERFLOW", overflow, "INCRBY", "i64", "3", "1"});
    };
    EXPECT_EQ(one_more("WRAP"), "[" + least + "]");
    EXPECT_EQ(one_more("SAT"), "[" + most + "]");
    EXPECT_EQ(one_more("FAIL"), "[(nil)]");
    EXPECT_EQ(last_writes(), 0u);
}

TEST_F(BitFields, AnOffsetBehindTheLongestStringChangesNothing) {
    EXPECT_EQ(call({"BITFIELD", "k", "SET", "u8", "0", "1", "SET", "u8", "#16777216", "1"}),
              Reply::error(kBitBehindValue));
    EXPECT_EQ(call({"BITFIELD", "k", "GET", "i64", "#" + to_string(INT64_MAX)}),
              Reply::error(kBadBitOffset));
    EXPECT_EQ(say({"EXISTS", "k"}), "0");
}

}  // namespace
}  // namespace asterias::kv
