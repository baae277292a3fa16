#include "service/cluster/regions/returns.h"

#include <gtest/gtest.h>

namespace asterias::node::returns_test {
namespace {

constexpr NodeId kHome{1}, kAbroad{2};
constexpr GroupId kFirst{2}, kSecond{3};

struct ReturnsTest : testing::Test {
    ReturnsTest() {
        view.nodes = {{.id = kHome, .region = "eu"}, {.id = kAbroad, .region = "us"}};
        for (const GroupId id : {kSystemGroup, kFirst, kSecond}) {
            placement::Group& group = view.groups.emplace_back();
            group.id = id;
            group.leader = kAbroad;
            group.voters = {{kHome}, {kAbroad}};
            group.goal.home = "eu";
        }
    }
    void pass(Duration time) {
        now += time;
        for (placement::Group& group : view.groups)
            group.may_return = true;
        returns.pace(view, now);
    }
    void send_home(Duration stay) {
        for (const size_t i : {1, 2}) {
            returns.note_order(view.groups[i].id, kHome, now);
            view.groups[i].leader = kHome;
        }
        pass(stay);
    }
    // Returns for how many seconds the home then takes no leader.
    int leave() {
        view.groups[1].leader = view.groups[2].leader = kAbroad;
        int waited = 0;
        for (pass({}); !view.nodes[0].is_steady; pass(seconds(1))) {
            reported = returns.findings(now).size();
            ++waited;
        }
        return waited;
    }

    placement::View view;
    Returns returns;
    Instant now{seconds(1000)};
    size_t reported = 0;
};

TEST_F(ReturnsTest, EachFailureDoublesTheWaitUpToTenMinutes) {
    for (const int wait : {5, 10, 20, 40, 80, 160, 320, 600, 600}) {
        send_home(seconds(10));
        EXPECT_EQ(leave(), wait);
        EXPECT_EQ(reported, wait == 5 ? 0u : 1u);
        EXPECT_TRUE(returns.findings(now).empty());
    }
}

TEST_F(ReturnsTest, LeadersThatStayedEndTheBackOff) {
    send_home(seconds(10));
    leave();
    send_home(Returns::kKept);
    EXPECT_EQ(leave(), 0);
    send_home(seconds(10));
    EXPECT_EQ(leave(), 5);
}

TEST_F(ReturnsTest, TheBalancerItselfReturnsLast) {
    send_home(seconds(10));
    EXPECT_TRUE(view.groups[0].may_return);
    leave();
    send_home(seconds(4));
    EXPECT_FALSE(view.groups[0].may_return);
    pass(seconds(1));
    EXPECT_TRUE(view.groups[0].may_return);
}

TEST_F(ReturnsTest, ANewGoalOrADrainIsNoFailure) {
    send_home(seconds(10));
    view.groups[1].goal.home = view.groups[2].goal.home = "us";
    EXPECT_EQ(leave(), 0);
    view.groups[1].goal.home = "eu";
    view.nodes[0].active = false;
    EXPECT_EQ(leave(), 0);
}

}  // namespace
}  // namespace asterias::node::returns_test
