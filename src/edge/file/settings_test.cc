// Tests the bounds of the settings that a shard remembers.
#include "edge/file/settings.h"

#include <gtest/gtest.h>

#include "edge/file/limits.def"

namespace asterias::edge::settings_test {
namespace {

TEST(RememberedSettings, TakeBoundedMemoryAndNoneForBucketsWithoutDocuments) {
    SettingsCache cache;
    cache.remember("plain", BucketSettings(file::Settings()));
    EXPECT_EQ(cache.bytes(), 0u);
    const file::Document large{file::Document::Kind::Policy,
                               std::string(kSettingsBytesMax / 10, 'x')};
    for (uint64_t stamp = 1; stamp <= 30; ++stamp) {
        const std::string name = "b" + std::to_string(stamp);
        cache.remember(name, BucketSettings(file::Settings{{large}, stamp}));
        EXPECT_EQ(cache.presumed(name).stamp(), stamp);
        EXPECT_LE(cache.bytes(), kSettingsBytesMax);
    }
    cache.remember("b30", BucketSettings());
    EXPECT_EQ(cache.presumed("b30").stamp(), 0u);
}

}  // namespace
}  // namespace asterias::edge::settings_test
