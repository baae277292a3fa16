#include "engine/rocks/worker.h"

#include <atomic>
#include <latch>

#include <gtest/gtest.h>

namespace asterias::engine::worker_test {
namespace {

TEST(Workers, start_a_thread_for_each_job_that_blocks_and_no_more_than_allowed) {
    Workers workers(4);
    EXPECT_EQ(workers.threads(), 0) << "an idle engine has none";
    std::latch all(4);
    std::atomic<int> at_once = 0, most = 0;
    std::latch done(40);
    for (int i = 0; i < 40; ++i)
        workers.run([&, i] {
            const int now = ++at_once;
            for (int seen = most; seen < now && !most.compare_exchange_weak(seen, now);) {
            }
            if (i < 4) all.arrive_and_wait();  // each of them needs the three others
            --at_once;
            done.count_down();
        });
    done.wait();
    EXPECT_EQ(most, 4);
    EXPECT_EQ(workers.threads(), 4);
}

TEST(Workers, end_threads_without_work_and_start_them_again) {
    Workers workers(4, Duration(0));
    for (int round = 0; round < 3; ++round) {
        std::latch done(1);
        workers.run([&done] { done.count_down(); });
        done.wait();
        while (workers.threads() > 0)
            std::this_thread::yield();
    }
}

TEST(Workers, do_what_was_queued_before_they_are_destroyed) {
    std::atomic<int> done = 0;
    {
        Workers workers(1);
        for (int i = 0; i < 100; ++i)
            workers.run([&done] { ++done; });
    }
    EXPECT_EQ(done, 100);
}

}  // namespace
}  // namespace asterias::engine::worker_test
