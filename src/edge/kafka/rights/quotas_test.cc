// Tests quotas in simulated time.
#include <gtest/gtest.h>

#include "edge/kafka/door.h"
#include "edge/shared/door_test_bench.h"
#include "edge/shared/users/account.h"
#include "proto/kafka/messages.h"

namespace asterias::edge_kafka::quotas_test {
namespace {

constexpr uint64_t kRate = 1000;

struct KafkaQuotaTest : edge::DoorBench {
    void set_quotas(users::Quotas quotas) {
        guard.users = std::make_shared<edge::Directory>(users::Table{.quotas = std::move(quotas)},
                                                        users::UserMap(), guard.users.get());
        gateway_options.guard = &guard;
        if (!door) return open(make_door);
        host->shard().post([this] { door->tune(); });
        world.run_for(milliseconds(50));
    }
    // Returns a request that takes about so many seconds of the quota, and names no topic.
    static std::string produce(size_t worth, std::string_view client_id = "c") {
        const kafka::produce::Request request{std::string(worth * kRate, 'x'), -1};
        return kafka::frame_request(9, request, client_id).str();
    }
    // Removes the next response, and returns its pause in seconds. Returns -1 if there is none.
    template <typename Request = kafka::produce::Request>
    static int pause_in(sim::Collector& client, int16_t version = 9) {
        if (client.received.empty()) return -1;
        kafka::Reader in(Bytes::copy(std::exchange(client.received, "").substr(4)));
        return (kafka::read_response<Request>(in, version).throttle_ms + 500) / 1000;
    }
};

TEST_F(KafkaQuotaTest, TheResponseLeavesAtOnceAndTheNextRequestWaits) {
    set_quotas({{{.user = ""}, {.producer_byte_rate = kRate}}});
    auto &one = connect(), &other = connect();
    say(one, produce(8));
    EXPECT_EQ(pause_in(one), 0) << "ten seconds' worth is a burst";
    say(other, produce(7, "d"));
    EXPECT_EQ(pause_in(other), 5) << "the connections of a user share its quota";
    say(other, produce(1), seconds(4));
    EXPECT_EQ(pause_in(other), -1);
    world.run_for(seconds(2));
    EXPECT_EQ(pause_in(other), 1);
}

TEST_F(KafkaQuotaTest, TheMostSpecificQuotaAppliesAndADefaultIsNotShared) {
    set_quotas({{{.client = ""}, {.producer_byte_rate = kRate}},
                {{.user = "default", .client = "fast"}, {.producer_byte_rate = 10 * kRate}}});
    for (const auto& [client_id, pause] : {std::pair{"a", 5}, {"b", 5}, {"fast", 0}}) {
        auto& client = connect();
        say(client, produce(15, client_id));
        EXPECT_EQ(pause_in(client), pause) << client_id;
    }
}

TEST_F(KafkaQuotaTest, ARemovedQuotaEndsThePause) {
    set_quotas({{{.user = "default"}, {.producer_byte_rate = kRate}}});
    auto& client = connect();
    say(client, produce(30));
    EXPECT_EQ(pause_in(client), 20);
    say(client, produce(30));
    EXPECT_EQ(pause_in(client), -1);
    set_quotas({});
    EXPECT_EQ(pause_in(client), 0);
}

TEST_F(KafkaQuotaTest, AFetchOverTheQuotaIsAnsweredWithoutARead) {
    const users::QuotaEntity user{.user = "default"};
    set_quotas({{user, {.consumer_byte_rate = kRate}}});
    const Instant now = host->shard().clock().now();
    guard.users->meters().of({user, true, kRate}, now)->charge(13 * kRate, now);
    auto& client = connect();
    const kafka::fetch::Request fetch{.topics = {{.name = "t", .partitions = {{}}}}};
    say(client, kafka::frame_request(11, fetch, "c").str());
    EXPECT_EQ(pause_in<kafka::fetch::Request>(client, 11), 3);
    EXPECT_TRUE(store.asked.empty());
}

}  // namespace
}  // namespace asterias::edge_kafka::quotas_test
