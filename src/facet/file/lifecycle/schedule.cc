#include "facet/file/lifecycle/schedule.h"

#include "facet/file/lifecycle/pass.h"
#include "facet/file/settings.h"

namespace asterias::file {
namespace {

// A long pass lets other buckets go first after this time.
constexpr int64_t kTurnMs = 1000;
constexpr int64_t kAwaitClocksMs = 500;

std::string visit_key(const StoredBucket& bucket) {
    return key_of(Table::Schedule, bucket.visit_ms, bucket.id);
}

void add_visit(Store& store, StoredBucket& bucket, const Visit& visit, int64_t at_ms) {
    bucket.visit_ms = std::max<int64_t>(at_ms, 1);
    store.put_as(visit_key(bucket), visit);
    ++store.head.lifecycles;
    store.head.paused_lifecycles += visit.resumes_ms != 0;
}

Visit take_visit(Store& store, StoredBucket& bucket) {
    Visit visit = store.get_as<Visit>(visit_key(bucket)).value();
    store.remove(visit_key(bucket));
    bucket.visit_ms = 0;
    --store.head.lifecycles;
    store.head.paused_lifecycles -= visit.resumes_ms != 0;
    return visit;
}

struct NextVisit {
    std::string bucket;
    int64_t wait_ms = 0;
};

std::optional<NextVisit> first_visit_from(Store& store, int64_t from_ms) {
    const auto found =
        store.with_prefix(key_of(Table::Schedule), 1, key_of(Table::Schedule, from_ms));
    if (found.empty()) return std::nullopt;
    const auto at_ms = static_cast<int64_t>(from_big_endian(found[0].key.view().substr(1, 8)));
    return NextVisit{members::decode<Visit>(found[0].value).value().bucket,
                     std::max<int64_t>(at_ms - store.surely_passed_ms(), 0)};
}

std::optional<NextVisit> next_visit(Store& store) {
    if (store.head.lifecycles == 0) return std::nullopt;
    const int64_t now_ms = store.surely_passed_ms();
    if (now_ms <= 0) return NextVisit{.wait_ms = kAwaitClocksMs};
    // No visit is planned so far ahead, unless the clocks have been set back since.
    if (const auto stray = first_visit_from(store, now_ms + 2 * kDayMs))
        return NextVisit{stray->bucket};
    return first_visit_from(store, 0);
}

// A restored backup may be older than the periods of its rules. They would then delete just the
// objects that the operator wants back.
bool is_paused(Store& store, const Lifecycle& lifecycle, Visit& visit) {
    if (const uint64_t era = store.run().context.era; era > visit.era) {
        visit.era = era;
        visit.resumes_ms = lifecycle.end_of_days(store.stamp_ms(), 1);
    }
    if (visit.resumes_ms <= store.surely_passed_ms()) visit.resumes_ms = 0;
    return visit.resumes_ms != 0;
}

}  // namespace

Lifecycle lifecycle_of(Store& store, uint64_t bucket_id) {
    const auto settings = store.get_as<Settings>(key_of(Table::Documents, bucket_id));
    return settings ? lifecycle_in(settings->text_of(Document::Kind::Lifecycle)) : Lifecycle();
}

void reset_schedule(Store& store, StoredBucket& bucket, bool has_rules) {
    if (bucket.visit_ms != 0) take_visit(store, bucket);
    if (!has_rules) return;
    add_visit(store, bucket, {bucket.shown.name, store.run().context.era},
              store.surely_passed_ms());
    store.notify_collector();
}

std::optional<int64_t> lifecycle_wait_ms(Store& store) {
    return next_visit(store).transform([](const NextVisit& next) { return next.wait_ms; });
}

FileOutcome<Count> apply_lifecycle(Store& store, const ApplyLifecycle& call) {
    const auto next = next_visit(store);
    if (!next || next->wait_ms > 0) return Count();
    StoredBucket& bucket = *TRY(store.bucket(next->bucket));
    const Lifecycle lifecycle = lifecycle_of(store, bucket.id);
    const int64_t now_ms = store.surely_passed_ms(), turn_began_ms = bucket.visit_ms;
    Visit visit = take_visit(store, bucket);
    Pass& pass = visit.pass;
    const bool has_work = pass.is_running() || bucket.has_changed || pass.expiry_ms <= now_ms;
    if (is_paused(store, lifecycle, visit) || !has_work) {
        add_visit(store, bucket, visit, lifecycle.midnight_after(now_ms));
        return Count{0, true};
    }
    if (!pass.is_running()) {
        pass.expiry_ms = kNeverMs;
        bucket.has_changed = false;
    }
    const uint64_t expired = advance_pass(store, bucket, lifecycle, pass,
                                          std::clamp<uint64_t>(call.work, 1, kLifecycleWorkMax));
    int64_t at_ms = lifecycle.midnight_after(now_ms);
    // A pass that went past a midnight may have left behind what has become due since.
    if (pass.is_running() || pass.expiry_ms <= now_ms)
        at_ms = now_ms - turn_began_ms < kTurnMs ? std::min(turn_began_ms, now_ms) : now_ms;
    add_visit(store, bucket, visit, at_ms);
    return Count{expired, true};
}

}  // namespace asterias::file
