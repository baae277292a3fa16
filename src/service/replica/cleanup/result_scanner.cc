#include "service/replica/cleanup/result_scanner.h"

#include "core/store/request_result.h"
#include "service/replica/apply/state.h"
#include "service/replica/driver/expiry_clock.h"

namespace asterias::replica {
namespace {
constexpr port::ScanLimit kResultScannerStep{.entries = 1024, .value_bytes = kv::kResultHeadBytes};
// A new leader has other work first.
constexpr Duration kFirstWalk = seconds(600), kBetweenWalks = seconds(3600);
}  // namespace

void ResultScanner::reset() {
    ++lead_;
    next_walk_ = now() + kFirstWalk;
    from_ = {};
    reading_ = false;
    held_.clear();
}

void ResultScanner::search() {
    if (!is_due()) return;
    reading_ = true;
    group_.scope.spawn("replica.sweep_results", step(lead_));
}

port::Task<> ResultScanner::step(uint64_t lead) {
    port::Engine& engine = group_.parts.engine;
    const Bytes all = kv::request_key(group_.keyspace, "");
    const auto found = co_await engine.scan(group_.parts.shard, std::max(all, from_),
                                            kv::after_prefix(all), kResultScannerStep);
    if (group_.stopped() || lead != lead_) co_return;
    if (!found) co_return give_up(found.error());
    for (const auto& [key, head] : *found)
        if (is_expired(head) && !applier_.overlay().is_unwritten(key)) held_.insert(key);
    if (!held_.empty()) {
        const std::vector<Bytes> keys(held_.begin(), held_.end());
        const auto heads = co_await engine.heads(group_.parts.shard, keys, kv::kResultHeadBytes);
        if (group_.stopped() || lead != lead_) co_return;
        if (!heads) co_return give_up(heads.error());
        for (size_t i = 0; i < keys.size(); ++i)
            if (!is_expired((*heads)[i].value_or(Bytes()))) held_.erase(keys[i]);
        group_.wake();
    }
    if (!kResultScannerStep.reached_by(*found)) co_return end_walk();
    from_ = key_behind(found->back().key);
    reading_ = false;
}

void ResultScanner::end_walk() {
    next_walk_ = now() + kBetweenWalks;
    from_ = {};
    reading_ = false;
}

void ResultScanner::give_up(const Error& error) {
    held_.clear();
    end_walk();
    group_.note_damage("the engine cannot read its keys", error);
}

bool ResultScanner::is_expired(const Bytes& head) const {
    const int64_t deadline_ms = kv::deadline_of_result(head);
    return deadline_ms != 0 && deadline_ms <= expiry_clock_ms(group_);
}

}  // namespace asterias::replica
