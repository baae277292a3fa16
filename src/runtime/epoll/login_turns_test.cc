#include "runtime/epoll/login_turns.h"

#include <gtest/gtest.h>

namespace asterias::runtime::login_turns_test {
namespace {

using Turns = LoginTurns<int>;

TEST(LoginTurns, HostsTakeTurns) {
    Turns turns;
    for (const int check : {1, 2, 3})
        turns.add("fleet", check);
    turns.add("operator", 4);
    for (const int check : {1, 4, 2, 3})
        EXPECT_EQ(turns.next(), check);
    EXPECT_FALSE(turns.next());
}

TEST(LoginTurns, AWrongPasswordDelaysOnlyItsOwnHost) {
    Turns turns;
    turns.add("guesser", 1);
    turns.add("guesser", 2);
    ASSERT_EQ(turns.next(), 1);
    turns.begin_slow("guesser");
    turns.add("fleet", 3);
    EXPECT_EQ(turns.next(), 3);
    EXPECT_FALSE(turns.next());
    turns.finish("guesser", true);
    EXPECT_EQ(turns.next(), 2);
}

TEST(LoginTurns, ManyHostsGuessNoFasterThanTheSlowStage) {
    Turns turns;
    for (int host = 0; host < 1000; ++host)
        turns.add(std::to_string(host), host);
    size_t begun = 0;
    for (; const auto check = turns.next(); ++begun)
        turns.begin_slow(std::to_string(*check));
    EXPECT_EQ(begun, Turns::kSlowMax);
    turns.finish("0", true);
    EXPECT_TRUE(turns.next());
}

TEST(LoginTurns, AFullHostLeavesRoomForOthers) {
    Turns turns;
    for (const char* host : {"a", "b"})
        while (turns.has_room(host))
            turns.add(host, 0);
    EXPECT_TRUE(turns.has_room("c"));
}

}  // namespace
}  // namespace asterias::runtime::login_turns_test
