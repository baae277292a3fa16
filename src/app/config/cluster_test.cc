#include "app/config/cluster.h"

#include <gtest/gtest.h>

namespace asterias::config {
namespace {

using Values = catalogue::ClusterSettings;

std::string refusal(std::string_view name, const std::string& value) {
    const auto result = changed({}, name, value);
    return result ? "taken" : result.error().context;
}

TEST(ClusterSettings, NamesAndValuesAreStoredInOneForm) {
    for (const char* name : {"replace-after", "--replace-after", "ASTERIAS_REPLACE_AFTER"})
        EXPECT_EQ(changed({}, name, "120 Seconds").value(), (Values{{"replace-after", "2min"}}));
    EXPECT_EQ(changed({{"timeout", "5"}}, "timeout", std::nullopt).value(), Values{});
}

TEST(ClusterSettings, WrongOnesAreRefusedWithTheReason) {
    for (const char* name : {"data", "host", "resp-port", "zone", "shards", "tls-key", "insecure"})
        EXPECT_TRUE(refusal(name, "1").contains("a setting of one machine")) << name;
    EXPECT_TRUE(refusal("maxclient", "1").contains("did you mean maxclients?"));
    EXPECT_TRUE(refusal("balance", "yes").contains("on, repair or off"));
    EXPECT_TRUE(refusal("rpc-alive-interval", "30s").contains("rpc-silence-max"));
}

TEST(ClusterSettings, AFlagWinsAndAContradictionIsLeftOut) {
    Said said;
    said.flags = {{"timeout", "7"}, {"rpc-alive-interval", "1s"}};
    const Loaded loaded =
        with_cluster(load(said), {{"timeout", "9"}, {"databases", "4"}, {"rpc-silence-max", "1s"}},
                     Moment::Start);
    EXPECT_TRUE(loaded.problems.empty());
    EXPECT_TRUE(print(loaded).contains("databases = 4  # cluster"));
    EXPECT_EQ(loaded.unused.at("timeout"), "--timeout overrides it with 7");
    EXPECT_TRUE(loaded.unused.contains("rpc-silence-max"));
    EXPECT_EQ(loaded.settings.node.rpc.silence_max, Settings{}.node.rpc.silence_max);
}

TEST(ClusterSettings, ARunningNodeTakesOnlyWhatIsLive) {
    Loaded loaded = with_cluster(load({}), {{"databases", "4"}}, Moment::Start);
    loaded = with_cluster(loaded, {{"balance", "off"}}, Moment::Running);
    EXPECT_EQ(loaded.unused.at("databases"), "it stays 4 until the node is restarted");
    EXPECT_EQ(loaded.settings.node.balance.mode, "off");
    EXPECT_EQ(reload({}, loaded).loaded.settings.node.balance.mode, "off");
    EXPECT_EQ(with_cluster(loaded, {}, Moment::Running).settings.node.balance.mode, "on");
}

}  // namespace
}  // namespace asterias::config
