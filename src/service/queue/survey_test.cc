#include "service/queue/survey.h"

#include <gtest/gtest.h>

namespace asterias::node {
namespace {

TEST(QueueFindings, AnOldBacklogIsReportedOnlyIfNoClientWorksOnIt) {
    QueueFigures jobs{.name = "jobs", .ready = 7, .oldest_ms = 60'000};
    EXPECT_TRUE(judge_queues({jobs}).empty());
    jobs.oldest_ms = 3'600'000;
    ASSERT_EQ(judge_queues({jobs}).size(), 1u);
    EXPECT_EQ(judge_queues({jobs})[0].what,
              "messages have waited for over 15 minutes without a consumer in queue 'jobs' (7 "
              "messages)");
    jobs.unacked = 1;
    EXPECT_TRUE(judge_queues({jobs}).empty());
    jobs.unacked = 0;
    jobs.is_delay = 1;
    EXPECT_TRUE(judge_queues({jobs}).empty());
    jobs.is_delay = 0;
    jobs.consumers = 1;
    EXPECT_TRUE(judge_queues({jobs}).empty());
}

TEST(QueueFindings, DeadLettersWithoutARouteAreReported) {
    const auto found = judge_queues({{.name = "jobs", .delayed = 2, .unrouted = 2}});
    ASSERT_EQ(found.size(), 1u);
    EXPECT_EQ(found[0].what, "dead letters have no route out of queue 'jobs' (2 messages)");
}

TEST(QueueFindings, ManyQueuesMakeOneFindingThatNamesTheLongest) {
    std::vector<QueueFigures> queues;
    for (uint64_t i = 1; i <= 100; ++i)
        queues.push_back({.name = "q\n" + std::to_string(i),
                          .ready = i,
                          .oldest_ms = 3'600'000,
                          .has_dead_letters = 1});
    ASSERT_EQ(judge_queues(queues).size(), 1u);
    EXPECT_EQ(judge_queues(queues)[0].what,
              "dead letters wait in queue 'q\\n100' (100 messages), queue 'q\\n99' (99 messages), "
              "queue 'q\\n98' (98 messages) and 97 more");
}

}  // namespace
}  // namespace asterias::node
