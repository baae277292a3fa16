#include "edge/shared/feed/waiting_order.h"

#include <algorithm>

namespace asterias::edge {

uint64_t WaitingOrder::add(const std::vector<Awaited>& keys, ShardId shard, bool takes_one) {
    const std::lock_guard lock(mutex_);
    ++tickets_;
    for (const Awaited& key : keys)
        if (!key.is_for_all()) queues_[key].places[tickets_] = {tickets_, shard, takes_one};
    return tickets_;
}

void WaitingOrder::remove(const std::vector<Awaited>& keys, uint64_t ticket) {
    const std::lock_guard lock(mutex_);
    for (const Awaited& key : keys) {
        const auto found = queues_.find(key);
        if (found == queues_.end()) continue;
        found->second.places.erase(ticket);
        if (found->second.places.empty()) queues_.erase(found);
    }
}

std::vector<WaitingOrder::WaitingPlace> WaitingOrder::front(const Awaited& key, uint64_t from,
                                                            size_t most) const {
    const std::lock_guard lock(mutex_);
    std::vector<WaitingPlace> first;
    const auto found = queues_.find(key);
    if (found == queues_.end()) return first;
    const auto& places = found->second.places;
    for (auto it = places.lower_bound(from); it != places.end() && first.size() < most; ++it)
        first.push_back(it->second);
    return first;
}

bool WaitingOrder::note_change(const Awaited& key, Moment moment) {
    const std::lock_guard lock(mutex_);
    const auto found = queues_.find(key);
    if (found == queues_.end() || found->second.changed == moment) return false;
    found->second.changed = std::max(found->second.changed, moment);
    return true;
}

WaitingOrder::Moment WaitingOrder::last_change(const Awaited& key) const {
    const std::lock_guard lock(mutex_);
    const auto found = queues_.find(key);
    return found == queues_.end() ? Moment() : found->second.changed;
}

}  // namespace asterias::edge
