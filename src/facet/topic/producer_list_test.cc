#include "facet/topic/producer_list.h"

#include <gtest/gtest.h>

#include "facet/topic/topic_test_bench.h"

namespace asterias::topic::producer_list_test {
namespace {

TEST(TopicProducers, AreListedInPagesUntilTheRetentionThatTheGatewayHasSent) {
    Bench bench;
    bench.configure({});
    const auto list = [&bench](int64_t from) {
        const kv::Reply reply = bench.run(command_of(bench.group, ListProducers{bench.own, from}));
        return kv::answer_in<ProducerList>(reply).value().page;
    };
    const std::vector two{keyed("a", "1"), keyed("b", "2")};
    for (int64_t id = 1; id <= 1100; ++id)
        bench.ask(Append{
            .items = {{bench.own, records::build(two, {.producer = {id, 3}, .base_sequence = 0})}},
            .producer_kept_ms = 5000});
    const auto first = list(0);
    ASSERT_TRUE(first.has_more);
    EXPECT_EQ(first.items[0].producer, (records::Producer{1, 3}));
    EXPECT_EQ(first.items[0].last_sequence, 1);
    EXPECT_EQ(first.items.size() + list(first.items.back().producer.id + 1).items.size(), 1100u);
    bench.pass(4999);
    EXPECT_FALSE(list(0).items.empty());
    bench.pass(100);
    EXPECT_TRUE(list(0).items.empty());
}

}  // namespace
}  // namespace asterias::topic::producer_list_test
