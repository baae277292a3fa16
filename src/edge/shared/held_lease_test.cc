#include "edge/shared/held_lease.h"

#include <deque>

#include <gtest/gtest.h>

#include "runtime/sim/tiny_shard.h"

namespace asterias::edge::held_lease_test {

struct HeldLeaseTest : testing::Test, HeldLease::Owner {
    HeldLeaseTest() {
        lease.emplace(shard, *this, HeldLease::Terms{seconds(6), "ended", "silent"}).begin();
    }

    void send_renewal(bool is_held, HeldLease::Replied replied) override {
        note(is_held ? "renew" : "hold");
        waiting.push_back(std::move(replied));
        if (is_held && usual_delay) answer(*usual_delay, kv::Reply::number(1));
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
        shard.after(delay, [this, reply] {
            auto oldest = std::move(waiting.front());
            waiting.pop_front();
            oldest(reply);
        });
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
    std::deque<HeldLease::Replied> waiting;
    std::optional<Duration> usual_delay;  // if set, each renewal is answered after this time
    std::optional<HeldLease> lease;
};

TEST_F(HeldLeaseTest, ItsTimeCountsFromTheSendingAndALateReplyIsIgnored) {
    answer(milliseconds(500), kv::Reply::number(1));
    answer(seconds(5), kv::Reply::number(1));
    answer(seconds(9), kv::Reply::number(1));
    EXPECT_EQ(whole_story(),
              "hold@0 held@500 renew@1000 renew@2000 renew@3000 renew@4000 "
              "renew@5000 renew@6000 renew@7000 silent@7000 ");
}

TEST_F(HeldLeaseTest, ItSurvivesALeaderThatAnswersEveryRenewalLate) {
    usual_delay = milliseconds(4900);
    answer(milliseconds(500), kv::Reply::number(1));
    shard.after(milliseconds(29'500), [this] { is_needed = false; });
    EXPECT_TRUE(whole_story().ends_with("released@30000 ")) << story;
}

TEST_F(HeldLeaseTest, AnOvertakenAnswerDoesNotShortenIt) {
    answer(milliseconds(500), kv::Reply::number(1));
    shard.after(milliseconds(2500), [this] { waiting.back()(kv::Reply::number(1)); });
    answer(milliseconds(2600), kv::Reply::number(1));
    EXPECT_TRUE(whole_story().ends_with("silent@8000 ")) << story;
}

TEST_F(HeldLeaseTest, AnErrorIsRetriedSoonAndNamedAtTheEnd) {
    answer(seconds(1), kv::Reply::error("CLUSTERDOWN no leader"));
    EXPECT_EQ(whole_story(), "hold@0 hold@1050 silent. Last error: CLUSTERDOWN no leader@6000 ");
}

TEST_F(HeldLeaseTest, ALeaseThatTheStoreHasEndedIsLostAtOnce) {
    answer(milliseconds(500), kv::Reply::number(1));
    answer(milliseconds(1500), kv::Reply::nil());
    EXPECT_EQ(whole_story(), "hold@0 held@500 renew@1000 ended@1500 ");
}

TEST_F(HeldLeaseTest, AStandstillDoesNotCountAndTheStoreDecidesBehindIt) {
    answer(milliseconds(500), kv::Reply::number(1));
    shard.after(milliseconds(700), [this] { shard.stand_still(seconds(30)); });
    answer(seconds(31), kv::Reply::number(1));
    answer(seconds(32), kv::Reply::nil());
    EXPECT_EQ(whole_story(), "hold@0 held@500 renew@30700 renew@31700 ended@32000 ");
}

TEST_F(HeldLeaseTest, WithoutSessionsItIsReleased) {
    is_needed = false;
    answer(milliseconds(500), kv::Reply::number(1));
    EXPECT_EQ(whole_story(), "hold@0 held@500 released@1000 ");
}

}  // namespace asterias::edge::held_lease_test
