#include "edge/amqp/groups/claims.h"

namespace asterias::edge_amqp {

void Settled::add(uint64_t first, uint64_t count) {
    uint64_t end = first + count;
    if (const auto after = beyond_.extract(end)) end = after.mapped();
    if (first <= oldest_) return void(oldest_ = std::max(oldest_, end));
    const auto next = beyond_.lower_bound(first);
    if (next != beyond_.begin() && std::prev(next)->second == first)
        std::prev(next)->second = end;
    else
        beyond_.emplace_hint(next, first, end);
}

std::optional<queue::Group> SharedPrefetch::next() const {
    return has_room() && !turns_.empty() ? std::optional(turns_.front()) : std::nullopt;
}

bool SharedPrefetch::is_waiting(queue::Group group) const {
    return std::ranges::count(turns_, group) > 0 && next() != group;
}

bool SharedPrefetch::admits(queue::Group group) {
    if (has_room() && (turns_.empty() || turns_.front() == group)) return true;
    if (std::ranges::count(turns_, group) == 0) turns_.push_back(group);
    return false;
}

void SharedPrefetch::add(uint64_t claim) {
    if (limit_ > 0) unacked_.insert(claim);
}

void SharedPrefetch::remove(uint64_t first, uint64_t count) {
    unacked_.erase(unacked_.lower_bound(first), unacked_.lower_bound(first + count));
}

}  // namespace asterias::edge_amqp
