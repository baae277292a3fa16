#include "edge/shared/connections.h"

#include <gtest/gtest.h>

#include "runtime/sim/tiny_shard.h"

namespace asterias::edge::connections_test {

struct Guest {
    Guest(char letter, std::function<void()> end) : name(letter), destroy(std::move(end)) {}
    bool give_way() { return ++asked, name == '?'; }
    void tick() { ++ticks; }

    char name;
    std::function<void()> destroy;
    int asked = 0, ticks = 0;
};

struct ConnectionsTest : testing::Test {
    void add(std::string_view letters) {
        for (const char letter : letters)
            if (guests.make_room()) guests.add(letter);
    }
    std::string names() {
        std::string all;
        for (const Guest& guest : guests.all())
            all += guest.name;
        return all;
    }

    sim::TinyShard shard{1};
    size_t descriptors = 4;
    Connections<Guest> guests{
        shard, {.address = {}, .descriptors = [this] { return descriptors; }}, {5000}};
};

TEST_F(ConnectionsTest, StrangersGiveWayAndUsersAreAskedOnce) {
    add("a?b?c");
    EXPECT_EQ(names(), "ab?c");
    add("def");
    EXPECT_EQ(names(), "abcd");
    EXPECT_EQ(guests.all().front().asked, 1);
}

TEST_F(ConnectionsTest, OnlyStrangersGiveWayToAnotherDoor) {
    add("a?b");
    EXPECT_TRUE(guests.give_way());
    EXPECT_FALSE(guests.give_way());
    EXPECT_EQ(names(), "ab");
}

TEST_F(ConnectionsTest, ManyConnectionsTickInSeveralTurns) {
    descriptors = SIZE_MAX;
    add(std::string(6000, 'a'));
    for (const int ticked : {4096, 5000}) {
        shard.step();
        EXPECT_EQ(std::ranges::count(guests.all(), 1, &Guest::ticks), ticked);
    }
}

}  // namespace asterias::edge::connections_test
