#include <gtest/gtest.h>

#include "service/replica/leader/offload.h"

namespace asterias::replica::time_shares_test {
namespace {

constexpr uint16_t kShop = kFirstApplicationDatabase, kBlog = kShop + 1;

// Each application runs a command whenever it may. Returns its part of 1,000 seconds.
std::map<uint16_t, double> parts_of(const std::map<uint16_t, Duration>& costs,
                                    bool has_other_user = true) {
    TimeShares shares;
    std::map<uint16_t, double> parts;
    for (Instant now; now < Instant() + seconds(1000); now += microseconds(1)) {
        const Instant before = now;
        if (has_other_user) shares.note_sender(0, now);
        for (const auto& [application, cost] : costs) {
            shares.note_sender(application, now);
            if (shares.must_wait(application, now)) continue;
            shares.charge(application, now, cost);
            now += cost;
            parts[application] += static_cast<double>(cost / microseconds(1)) / 1e9;
        }
        if (now == before) now += milliseconds(10);
    }
    return parts;
}

TEST(TimeShares, OneApplicationGetsHalfOfTheTime) {
    for (const Duration cost : std::vector<Duration>{milliseconds(1), seconds(1), seconds(3)})
        EXPECT_NEAR(parts_of({{kShop, cost}})[kShop], 0.5, 0.01);
}

TEST(TimeShares, AnApplicationWithoutNeighboursGetsAllTheTime) {
    EXPECT_GT(parts_of({{kShop, milliseconds(1)}}, false)[kShop], 0.99);
}

TEST(TimeShares, TwoGetAThirdEachWhateverTheirCommandsCost) {
    auto parts = parts_of({{kShop, milliseconds(2)}, {kBlog, milliseconds(900)}});
    EXPECT_NEAR(parts[kShop], 0.33, 0.03);
    EXPECT_NEAR(parts[kBlog], 0.33, 0.03);
}

TEST(TimeShares, CheapCommandsAndOtherUsersNeverWait) {
    EXPECT_GT(parts_of({{kShop, kCostlyFrom - microseconds(1)}})[kShop], 0.99);
    EXPECT_GT(parts_of({{0, seconds(1)}})[0], 0.99);
}

}  // namespace
}  // namespace asterias::replica::time_shares_test
