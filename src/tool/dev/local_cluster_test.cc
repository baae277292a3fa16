#include "tool/dev/local_cluster.h"

#include <gtest/gtest.h>

namespace asterias::app {
namespace {

// Both look for ports from the same place, and neither has a node that listens.
TEST(LocalCluster, KeepsItsPortsFromAnotherOneWhileItsNodesAreDown) {
    const LocalCluster first({.nodes = 3}), second({.nodes = 3});
    std::set<uint16_t> ports;
    for (const LocalCluster* cluster : {&first, &second})
        for (size_t node = 0; node < cluster->size(); ++node)
            ports.insert({cluster->resp(node).port, cluster->http(node).port});
    EXPECT_EQ(ports.size(), 12U);
    for (const uint16_t port : ports)
        EXPECT_EQ(port_trouble(port), 0) << "a node can bind " << port;
}

}  // namespace
}  // namespace asterias::app
