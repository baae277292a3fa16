#include "core/store/slot.h"

#include <gtest/gtest.h>

namespace asterias::kv {
namespace {

TEST(Slot, IsThatOfRedisCluster) {
    EXPECT_EQ(slot_of("123456789"), 0x31C3U);  // the check value of CRC-16/XMODEM
    EXPECT_EQ(slot_of("foo"), 12182U);
    EXPECT_EQ(slot_of(""), 0U);
}

TEST(Slot, OnlyTheFirstTagCountsAndOnlyIfItIsNotEmpty) {
    EXPECT_EQ(hash_tag_of("cart:{42}:items"), "42");
    EXPECT_EQ(hash_tag_of("a{b}{c}"), "b");
    EXPECT_EQ(hash_tag_of("a{{b}}"), "{b");
    EXPECT_EQ(hash_tag_of("a{}{c}"), "a{}{c}");
    EXPECT_EQ(hash_tag_of("a}b{"), "a}b{");
}

}  // namespace
}  // namespace asterias::kv
