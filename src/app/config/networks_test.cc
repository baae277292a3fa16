#include "app/config/networks.h"

#include <gtest/gtest.h>

namespace asterias::config {
namespace {

// The machine is in 172.18.0.0/16 and fd00::/64, and the first address of each is a router.
bool is_inside(std::string_view setting, std::string_view client) {
    const std::string any(32, '0'), subnet = "fd" + any.substr(2);
    Links links;
    links.read(
        "Iface\tDestination\tGateway\tFlags\tRefCnt\tUse\tMetric\tMask\tMTU\n"
        "eth0\t00000000\t010012AC\t0003\t0\t0\t0\t00000000\t0\n"
        "eth0\t000012AC\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\n");
    links.read(subnet + " 40 " + any + " 00 " + any + " 0 0 0 1 eth0\n");
    links.read(any + " 00 " + any + " 00 " + subnet.substr(0, 31) + "1 0 0 0 3 eth0\n");
    links.read(any + " 00 " + any + " 00 " + any + " ffffffff 0 0 00200200 lo\n");
    return InsideNetworks::parse(setting)->has(names::Ip::parse(client).value(), links);
}

TEST(InsideNetworks, AutoMeansTheSubnetsWithoutTheirRouters) {
    for (const char* client : {"172.18.0.3", "172.18.9.1", "fd00::3", "127.0.0.1", "::1"})
        EXPECT_TRUE(is_inside("auto", client)) << client;
    for (const char* client : {"172.18.0.1", "172.19.0.3", "fd00::1", "fd01::3"})
        EXPECT_FALSE(is_inside("auto", client)) << client;
}

TEST(InsideNetworks, AListReplacesAutoAndAnExclusionWins) {
    EXPECT_TRUE(is_inside("10.0.0.0/8", "10.1.2.3"));
    EXPECT_FALSE(is_inside("10.0.0.0/8", "172.18.0.3"));
    EXPECT_TRUE(is_inside("10.0.0.0/8, auto", "172.18.0.3"));
    EXPECT_FALSE(is_inside("!10.0.0.1,10.0.0.0/8", "10.0.0.1"));
    EXPECT_FALSE(is_inside("!127.0.0.1", "127.0.0.1"));
    EXPECT_TRUE(is_inside("!127.0.0.1", "172.18.0.3"));
}

}  // namespace
}  // namespace asterias::config
