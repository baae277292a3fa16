#include <gtest/gtest.h>

#include "core/store/well_formed.h"
#include "facet/queue/groups/places.h"
#include "facet/queue/queue_test_bench.h"

namespace asterias::queue::mail_test {
namespace {

// The owner and the group 1, which becomes the home of every queue that is placed.
class TwoGroups : public testing::Test {
protected:
    Bench& group(Group number) { return number == kOwner ? owner : home; }

    kv::Reply ask(Group in, Call call, const auto& argument) {
        return group(in).store.run(command_of(call, {encode(argument)}));
    }
    Delivery collect(Group from) {
        const Group to = 1 - from;
        return {from, to, 0, decoded<Mail>(ask(from, Call::Collect, Position{to, 0}).text).parcels};
    }
    void exchange() {
        for (const Group from : {Group{1}, kOwner}) {
            const auto applied = ask(1 - from, Call::Deliver, collect(from)).integer;
            ask(from, Call::Forget, Position{1 - from, static_cast<uint64_t>(applied)});
        }
    }
    uint64_t place(std::string_view name) {
        ask(kOwner, Call::Place, Placing{Bytes::copy(name), 1});
        exchange();
        const kv::Reply routes = ask(kOwner, Call::Route, Question{Bytes::copy(name)});
        return decoded<Route>(routes.items.at(0).text).places.at(0).queue;
    }
    void reject_next(const std::string& name) {
        const kv::Reply taken = home.run(Call::Take, name);
        const Bytes receipt = kv::member_of(taken.items.at(0), "receipt").text;
        home.run(Call::Nack, name + " " + receipt.str() + " DEAD");
    }
    bool is_miss(Bench& in, uint64_t id) {
        kv::Command put = command_of(Call::Put, {Bytes::literal("q"), Bytes::literal("m")});
        put.number2 = static_cast<int64_t>(id);
        return in.store.run(put).text.view() == kv::kQueueElsewhere;
    }

    Bench owner, home;
    const std::string long_body = std::string(5000, 'm');
};

TEST_F(TwoGroups, OnlyTheHomeOfTheExpectedQueueTakesAMessage) {
    const uint64_t first = place("q");
    EXPECT_TRUE(is_miss(owner, 0));
    EXPECT_TRUE(is_miss(owner, first));
    EXPECT_FALSE(is_miss(home, first));
    home.run(Call::Delete, "q");
    exchange();
    const uint64_t second = place("q");
    EXPECT_TRUE(is_miss(home, first));
    EXPECT_FALSE(is_miss(home, second));
    EXPECT_EQ(home.figure("q", "ready"), 1);
}

TEST_F(TwoGroups, ADeadLetterArrivesOnceHoweverOftenItIsCarried) {
    place("q");
    place("q:dead");
    home.run(Call::Put, "q " + long_body);
    reject_next("q");
    for (const Group from : {Group{1}, kOwner}) {
        const Delivery delivery = collect(from);
        ask(delivery.to, Call::Deliver, delivery);
        ask(delivery.to, Call::Deliver, delivery);
    }
    exchange();
    EXPECT_EQ(home.figure("q:dead", "put"), 1);
    const kv::Reply peeked = home.run(Call::Peek, "q:dead");
    EXPECT_EQ(kv::member_of(peeked.items.at(0), "body").text.view(), long_body);
    EXPECT_EQ(owner.kinds().find_first_of("Mc"), std::string::npos);
}

TEST_F(TwoGroups, ARetrySendsADeadLetterBackToAnotherGroup) {
    place("q");
    home.run(Call::Put, "q m");
    reject_next("q");
    exchange();
    EXPECT_EQ(owner.run(Call::Retry, "q:dead").integer, 1);
    exchange();
    EXPECT_EQ(home.figure("q", "ready"), 1);
}

TEST_F(TwoGroups, AnUnchangedCreationReachesTheHomeOfAQueueThatExpires) {
    const auto create = [this] {
        kv::Command command =
            command_of(Call::Create, {Bytes::literal("q"), Bytes::literal("ARGUMENTS"),
                                      Bytes::literal(R"({"x-expires":60000})")});
        command.number2 = kRouted - 1;  // the cluster has one group
        owner.store.run(command);
    };
    create();
    exchange();
    ASSERT_TRUE(collect(kOwner).parcels.empty());
    create();
    EXPECT_EQ(collect(kOwner).parcels.size(), 1U);
}

TEST_F(TwoGroups, ALateDefinitionDoesNotBringADeletedQueueBack) {
    const uint64_t id = place("q");
    owner.run(Call::Create, "q MAXLEN 5");
    home.run(Call::Delete, "q");
    ask(1, Call::Deliver, collect(kOwner));
    EXPECT_TRUE(is_miss(home, id));
    exchange();
    EXPECT_EQ(owner.head().definitions + home.head().definitions, 0U);
    EXPECT_EQ(home.kinds().find('T'), std::string::npos);
}

TEST_F(TwoGroups, AGroupThatHasLostAQueueGetsItAgainWithTheMessage) {
    ask(kOwner, Call::Place, Placing{Bytes::literal("q"), 1});
    ask(kOwner, Call::Forget, Position{1, kNone});
    owner.run(Call::Bind, "amq.fanout q key");
    EXPECT_EQ(owner.run(Call::Publish, "amq.fanout key " + long_body).integer, 1);
    exchange();
    exchange();
    EXPECT_EQ(home.figure("q", "ready"), 1);
}

TEST_F(TwoGroups, AGroupThatBeginsEmptyAgainReusesNoNumber) {
    const uint64_t id = place("q");
    for (const int64_t count : {1, 2}) {
        home.run(Call::Put, "q m");
        reject_next("q");
        exchange();
        EXPECT_EQ(owner.figure("q:dead", "ready"), count);
        home.store.state.clear();
        ++home.store.now_ms;
        ask(kOwner, Call::Place, Placing{.missing = {id}});
        exchange();
    }
    owner.store.state.clear();
    ++owner.store.now_ms;
    EXPECT_FALSE(is_miss(home, place("q")));
}

TEST_F(TwoGroups, ADeliveryThatSkipsParcelsIsRefused) {
    EXPECT_EQ(ask(1, Call::Deliver, Delivery{kOwner, 1, 7}).kind, kv::Reply::Kind::Error);
}

}  // namespace
}  // namespace asterias::queue::mail_test
