#include "service/replica/cleanup/expiry_scanner.h"

#include <utility>

#include "base/check.h"
#include "service/replica/apply/state.h"

namespace asterias::replica {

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

}  // namespace asterias::replica
