#include <list>

#include <gtest/gtest.h>

#include "edge/kafka/records/appends.h"
#include "runtime/sim/tiny_shard.h"

namespace asterias::edge_kafka::intake_test {
namespace {

constexpr RoundTrip kNear;

port::Task<> enter(Intake::Ticket& ticket, std::string& admitted, char name) {
    co_await ticket.wait();
    admitted += name;
}

TEST(Intake, AdmitsRequestsInTurnWhileItsWindowHasRoom) {
    sim::TinyShard shard(1);
    Intake intake(shard, 800, kNear);  // its window has 100 bytes at first
    std::list<Intake::Ticket> tickets;
    std::string admitted;
    port::Scope scope(shard);
    for (const auto& [name, bytes] : {std::pair{'a', 60}, {'b', 500}, {'c', 90}, {'d', 1}})
        scope.spawn("enter", enter(tickets.emplace_back(intake, bytes), admitted, name));
    const auto leave_and_run = [&] {
        tickets.pop_front();
        shard.touch();
        shard.step();
        return admitted;
    };
    EXPECT_EQ(leave_and_run(), "ab");
    EXPECT_EQ(leave_and_run(), "abcd");
}

TEST(Intake, RequestsThatNeverEndDelayTheOthersOnlyBriefly) {
    sim::TinyShard shard(1);
    Intake intake(shard, 800, kNear);
    std::list<Intake::Ticket> tickets;
    std::string admitted;
    port::Scope scope(shard);
    const Instant start = shard.clock().now();
    for (const char name : {'a', 'b'})
        scope.spawn("enter", enter(tickets.emplace_back(intake, 500), admitted, name));
    while (shard.step()) {
    }
    EXPECT_EQ(admitted, "ab");
    EXPECT_EQ(shard.clock().now() - start, Intake::kStuckAfter);
}

}  // namespace
}  // namespace asterias::edge_kafka::intake_test
