#include <deque>

#include <gtest/gtest.h>

#include "edge/proxy/http2/session.h"

namespace asterias::edge_proxy {
namespace {

// Returns how much a client can send while its services read nothing.
size_t fill_up(UploadShare& share) {
    size_t buffered = UploadShare::kOwnBytes;
    while (const size_t added = share.adapt(0, buffered))
        buffered += added;
    return buffered;
}

TEST(UploadShare, StalledConnectionsStayWithinTheBudgetAndStopNoOther) {
    Gauge of_node;
    std::deque<UploadShare> shares;
    EXPECT_EQ(fill_up(shares.emplace_back(of_node)), kConnectionUploadBytesMax);
    for (size_t i = 0; i < 2 * kUploadBytesMax / kConnectionUploadBytesMax; ++i)
        fill_up(shares.emplace_back(of_node));
    EXPECT_EQ(static_cast<size_t>(of_node.value()), kUploadBytesMax);
    UploadShare late(of_node);
    EXPECT_EQ(fill_up(late), UploadShare::kOwnBytes);
    EXPECT_EQ(late.adapt(0, 0), UploadShare::kOwnBytes);
    shares.clear();
    EXPECT_EQ(of_node.value(), 0);
    EXPECT_EQ(late.adapt(0, 0), UploadShare::kWideBytes);
}

}  // namespace
}  // namespace asterias::edge_proxy
