#include "edge/shared/held_lease.h"

#include <gtest/gtest.h>

#include "runtime/sim/tiny_shard.h"

namespace asterias::edge::held_lease_test {

struct HeldLeaseTest : testing::Test, HeldLease::Owner {
    HeldLeaseTest() {
        lease.emplace(shard, *this, HeldLease::Terms{seconds(6), "ended", "silent"}).begin();
    }

    void send_renewal(bool is_held, HeldLease::Replied replied) override {
        note(is_held ? "renew" : "hold");
        waiting = std::move(replied);
    }
    bool has_sessions() const override { return is_needed; }
    void release() override { lose("released"); }
    void on_held(const kv::Reply&) override { note("held"); }
    void lose(std::string why) override {
        lease.reset();
        note(why);
    }

    void note(const std::string& what) {
        story += what + "@" + std::to_string((shard.now() - start) / milliseconds(1)) + " ";
    }
    void answer(Duration delay, const kv::Reply& reply) {
        shard.after(delay, [this, reply] { std::exchange(waiting, {})(reply); });
    }
    std::string whole_story() {
        while (shard.step()) {
        }
        return story;
    }

    sim::TinyShard shard{1};
    const Instant start = shard.now();
    std::string story;
    bool is_needed = true;
    HeldLease::Replied waiting;
    std::optional<HeldLease> lease;
};

TEST_F(HeldLeaseTest, ItsTimeCountsFromTheSendingAndALateReplyIsIgnored) {
    answer(seconds(1), kv::Reply::number(1));
    answer(seconds(5), kv::Reply::number(1));
    answer(seconds(9), kv::Reply::number(1));
    EXPECT_EQ(whole_story(), "hold@0 held@1000 renew@2000 renew@6000 silent@8000 ");
}

TEST_F(HeldLeaseTest, AnErrorIsRetriedSoonAndNamedAtTheEnd) {
    answer(seconds(1), kv::Reply::error("CLUSTERDOWN no leader"));
    EXPECT_EQ(whole_story(), "hold@0 hold@1050 silent. Last error: CLUSTERDOWN no leader@6000 ");
}

TEST_F(HeldLeaseTest, ALeaseThatTheStoreHasEndedIsLostAtOnce) {
    answer(seconds(1), kv::Reply::number(1));
    answer(seconds(3), kv::Reply::nil());
    EXPECT_EQ(whole_story(), "hold@0 held@1000 renew@2000 ended@3000 ");
}

TEST_F(HeldLeaseTest, AStandstillDoesNotCountAndTheStoreDecidesBehindIt) {
    answer(seconds(1), kv::Reply::number(1));
    shard.after(milliseconds(1700), [this] { shard.stand_still(seconds(30)); });
    answer(seconds(32), kv::Reply::number(1));
    answer(seconds(34), kv::Reply::nil());
    EXPECT_EQ(whole_story(), "hold@0 held@1000 renew@31700 renew@33000 ended@34000 ");
}

TEST_F(HeldLeaseTest, WithoutSessionsItIsReleased) {
    is_needed = false;
    answer(seconds(1), kv::Reply::number(1));
    EXPECT_EQ(whole_story(), "hold@0 held@1000 released@2000 ");
}

}  // namespace asterias::edge::held_lease_test
