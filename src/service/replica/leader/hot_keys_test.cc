#include "service/replica/leader/hot_keys.h"

#include <gtest/gtest.h>

namespace asterias::replica::hot_keys_test {
namespace {

void use(HotKeys& hot, const std::string& key, Instant now) {
    if (hot.is_due()) hot.note({.op = kv::Op::Get, .keys = {Bytes::copy(key)}}, now);
}

TEST(HotKeys, FindsAKeyAndATagAmongManyOthers) {
    HotKeys hot;
    const Instant now(seconds(100));
    for (int i = 0; i < 100'000; ++i) {
        const std::string number = std::to_string(i);
        use(hot, i % 10 < 3 ? "hot" : i % 10 < 8 ? "{tag}" + number : number, now);
    }
    const auto list = hot.list(now);
    ASSERT_GE(list.size(), 2U);
    EXPECT_EQ(std::pair(list[0].name, list[0].is_tag), std::pair(std::string("tag"), true));
    EXPECT_NEAR(static_cast<double>(list[0].percent), 50, 5);
    EXPECT_EQ(list[1].name, "hot");
    EXPECT_NEAR(static_cast<double>(list[1].percent), 30, 5);
    EXPECT_EQ(hot.highest_percent(now), list[0].percent);
}

TEST(HotKeys, ForgetsWhatIsNoLongerUsed) {
    HotKeys hot;
    const Instant first(seconds(100)), later = first + seconds(120);
    for (int i = 0; i < 10'000; ++i)
        use(hot, "old", first);
    EXPECT_TRUE(hot.list(later).empty());
    for (int i = 0; i < 200; ++i)
        use(hot, "new", later);
    EXPECT_EQ(hot.list(later), std::vector<HotKey>({{"new", false, 100}}));
}

}  // namespace
}  // namespace asterias::replica::hot_keys_test
