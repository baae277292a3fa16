// What the model cannot see: the schedule, the size of steps, and changes between two steps.
#include <gtest/gtest.h>

#include "facet/file/file_test_bench.h"
#include "facet/file/versions.h"

namespace asterias::file::lifecycle_test {
namespace {

constexpr int64_t kNoonMs = 20'000 * kDayMs + kDayMs / 2;

struct Expiring : testing::Test, Bench {
    Expiring() {
        store.now_ms = kNoonMs;
        ask(MakeBucket{"b"}).value();
    }

    VersionId put(const std::string& key) { return ask(Commit{{"b", key}}).value().version_id; }
    void fill(const std::string& prefix, size_t count) {
        for (size_t i = 0; i < count; ++i)
            put(prefix + std::to_string(i));
    }
    // Returns the number of steps.
    size_t apply_on_day(int64_t day) {
        store.now_ms = kNoonMs + day * kDayMs;
        return apply_rules();
    }
    uint64_t noncurrent() { return ask(Survey()).value().history.versions; }
    std::optional<int64_t> wait_ms() { return ask(ReadChores()).value().lifecycle_wait_ms; }

    kv::Store& store = stores[kv::Facet::Files];
};

TEST_F(Expiring, APeriodEndsAtTheNextMidnight) {
    put("k");
    EXPECT_EQ(wait_ms(), std::nullopt);
    put_rules("b", {{.days = 3}, {.days = 2}});
    EXPECT_EQ(wait_ms(), 0);
    apply_rules();
    EXPECT_EQ(wait_ms(), kDayMs / 2);
    store.now_ms = kNoonMs + 5 * kDayMs / 2 - 1;
    apply_rules();
    EXPECT_EQ(totals().objects, 1u);
    ++store.now_ms;
    apply_rules();
    EXPECT_EQ(totals().objects, 0u);
    put_rules("b", {});
    EXPECT_EQ(wait_ms(), std::nullopt);
}

TEST_F(Expiring, AnIdleBucketAndOtherPrefixesAreNotRead) {
    fill("logs/", 2 * kLifecycleWorkMax);
    put_rules("b", {{.prefix = "tmp/", .days = 1}, {.noncurrent_days = 1, .upload_days = 1}});
    EXPECT_EQ(apply_rules(), 1u);
    put_rules("b", {{.prefix = "logs/", .days = 30}});
    EXPECT_EQ(apply_rules(), 3u);
    EXPECT_EQ(apply_on_day(1), 1u);
    EXPECT_EQ(apply_on_day(30), 1u);
    store.now_ms += kDayMs;
    while (ask(ApplyLifecycle()).value().has_more)
        EXPECT_LE(store.last_writes, kLifecycleWorkMax);
    EXPECT_EQ(totals().objects, 0u);
}

TEST_F(Expiring, ALongPassLetsOtherBucketsGoFirst) {
    fill("k", 100);
    ask(MakeBucket{"c"}).value();
    ask(Commit{{"c", "k"}}).value();
    for (const char* bucket : {"b", "c"})
        put_rules(bucket, {{.date_ms = 0}});
    for (int step = 0; step < 4; ++step, store.now_ms += 600)
        ask(ApplyLifecycle{1}).value();
    EXPECT_EQ(ask(FindBucket{"c"}).value().objects, 0u);
    EXPECT_EQ(totals().objects, 97u);
}

TEST_F(Expiring, AStepSeesWhatHasChangedSinceTheLastStep) {
    ask(SetVersioning{"b"}).value();
    ask(SetObjectLock{"b"}).value();
    std::vector<VersionId> ids(6);
    std::ranges::generate(ids, [this] { return put("k"); });
    put_rules("b", {{.newer_versions = 2}});
    EXPECT_EQ(ask(ApplyLifecycle{2}).value().count, 0u);
    ask(Delete{"b", {{"k", ids[4]}}}).value();
    ask(Amend{.path = {"b", "k"}, .version_id = ids[1], .hold = LegalHold::On}).value();
    apply_rules();
    std::vector<VersionId> left;
    const Versions listed = ask(ListVersions{"b"}).value();
    std::ranges::transform(listed.versions, std::back_inserter(left), &Version::id);
    EXPECT_EQ(left, (std::vector{ids[5], ids[3], ids[2], ids[1]}));
}

TEST_F(Expiring, ATimeThatNoOtherClockHasConfirmedCountsFromTheNextPass) {
    store.agreed_time = {0, 0};
    store.now_ms = 1000;
    put("k");
    put_rules("b", {{.days = 1}});
    store.now_ms = kNoonMs + 100 * kDayMs;
    EXPECT_EQ(apply_rules(), 0u);
    store.agreed_time = {};
    apply_on_day(0);
    apply_on_day(1);
    EXPECT_EQ(totals().objects, 1u);
    apply_on_day(2);
    EXPECT_EQ(totals().objects, 0u);
}

TEST_F(Expiring, TheRulesGoOnAfterAllClocksAreSetBack) {
    put_rules("b", {{.days = 1}});
    apply_on_day(1000);
    store.now_ms = kNoonMs;
    put("k");
    apply_on_day(2);
    EXPECT_EQ(totals().objects, 0u);
}

TEST_F(Expiring, ARestorePausesTheRulesForADayOrUntilTheyArePutAgain) {
    for (const bool is_put_again : {false, true}) {
        store.now_ms = kNoonMs;
        put("k");
        put_rules("b", {{.days = 30}});
        ++store.era;
        apply_on_day(100);
        apply_on_day(101);
        EXPECT_EQ(totals().objects, 1u);
        EXPECT_EQ(ask(Survey()).value().paused_lifecycles, 1u);
        if (is_put_again) put_rules("b", {{.days = 30}});
        apply_on_day(is_put_again ? 101 : 102);
        EXPECT_EQ(totals().objects, 0u);
        EXPECT_EQ(ask(Survey()).value().paused_lifecycles, 0u);
    }
}

TEST_F(Expiring, ARuleReplacesTheSevenDaysOfAnIdleUpload) {
    for (const char* key : {"long/1", "other"})
        ask(BeginMultipart{{"b", key}}).value();
    put_rules("b", {{.prefix = "long/", .upload_days = 30}});
    end_leases(Table::Upload);
    apply_on_day(30);
    EXPECT_EQ(totals().multiparts, 1u);
    ask(BeginMultipart{{"b", "long/2"}}).value();
    apply_on_day(31);
    end_leases(Table::Upload);
    EXPECT_EQ(ask(ListMultiparts{"b"}).value().items.at(0).key, "long/2");
    put_rules("b", {});
    end_leases(Table::Upload);
    EXPECT_EQ(totals().multiparts, 0u);
}

TEST_F(Expiring, APurgeOfManyVersionsTakesStepsAndRevealsNoOlderVersion) {
    ask(SetVersioning{"b"}).value();
    VersionId latest = kLatest;
    for (int i = 0; i < 50; ++i)
        latest = put("k");
    put_rules("b", {{.days = 1, .purges = true}});
    store.now_ms += 2 * kDayMs;
    ask(ApplyLifecycle{20}).value();
    EXPECT_GT(noncurrent(), 30u);
    EXPECT_EQ(ask(Stat{{"b", "k"}}).value().version_id, latest);
    apply_rules(20);
    EXPECT_EQ(refusal(RemoveBucket{"b"}), std::nullopt);
    EXPECT_EQ(tables(), "");
}

}  // namespace
}  // namespace asterias::file::lifecycle_test
