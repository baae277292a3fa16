#include "service/replica/cleanup/expiry_scanner.h"

#include <utility>

#include "base/check.h"
#include "core/store/request_result.h"
#include "service/replica/apply/state.h"
#include "service/replica/driver/group.h"

namespace asterias::replica {
namespace {

constexpr port::ScanLimit kResultScannerStep{.entries = 1024, .value_bytes = kv::kResultHeadBytes};
// A new leader has other work first.
constexpr Duration kFirstWalk = seconds(600), kBetweenWalks = seconds(3600);

}  // namespace

void ExpiryScanner::reset() {
    earliest_ = 0;
    from_ = {};
    from_ms_ = began_ms_ = 0;
    rests_until_ = {};
    busy_ = false;
    ++pass_;
    held_.clear();
    judged_.clear();
}

ExpiryScanner::Pass ExpiryScanner::begin() {
    CHECK(!busy_ && held_.empty(), "one pass at a time");
    busy_ = true;
    began_ms_ = std::exchange(earliest_, kNever);
    Bytes from = from_.empty() ? kv::deadlines_from(group_, began_ms_) : std::exchange(from_, {});
    from_ms_ = 0;
    return {++pass_, std::move(from),
            kv::after_prefix(kv::group_prefix(kv::Space::Deadlines, group_))};
}

void ExpiryScanner::go_on_behind(const Bytes& entry, int64_t at_ms) {
    const bool earlier = earliest_ <= at_ms;  // something else has to be looked at first
    note(at_ms);
    from_ms_ = at_ms;
    if (!earlier) from_ = key_behind(entry);
}

void ExpiryScanner::give_up(Instant now) {
    held_.clear();
    judged_.clear();
    busy_ = false;
    look_again(began_ms_, now);
    from_ = {};
}

void ExpiryScanner::judge(const std::vector<Bytes>& keys,
                          const std::vector<std::optional<Bytes>>& heads) {
    busy_ = false;
    for (size_t i = 0; i < keys.size(); ++i) {
        const auto it = held_.find(keys[i]);
        if (it == held_.end()) continue;
        // A record with another deadline has an entry of its own.
        it->second.expired = heads[i] && kv::expiry_of(heads[i]->view()) == it->second.at_ms;
        if (it->second.expired)
            it->second.collection = Bytes::copy(kv::collection_of(heads[i]->view()));
        else
            it->second.fields = heads[i] && kv::due_of(heads[i]->view()) == it->second.at_ms;
        judged_.push_back(keys[i]);
    }
}

void ExpiryScanner::touch(const Bytes& data_key) {
    if (held_.empty()) return;
    const auto it = held_.find(data_key);
    if (it == held_.end()) return;
    note(it->second.at_ms);
    held_.erase(it);
}

void ExpiryScanner::touch_all() {
    for (const auto& [key, due] : held_)
        note(due.at_ms);
    held_.clear();
}

const std::pair<const Bytes, ExpiryScanner::Due>* ExpiryScanner::front() {
    while (!judged_.empty()) {
        const auto it = held_.find(judged_.front());
        if (it != held_.end()) return &*it;
        judged_.pop_front();
    }
    return nullptr;
}

void ExpiryScanner::pop() {
    held_.erase(judged_.front());
    judged_.pop_front();
}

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
