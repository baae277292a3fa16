#include "lab/protocols/swim/roster.h"

#include <algorithm>
#include <bit>

namespace asterias::swim {
namespace {

constexpr size_t kUpdatesInMessage = 6;

uint64_t rank_of(const Update& update) {
    return update.incarnation.value * 3 + static_cast<uint64_t>(update.state);
}

uint64_t hash_of(const Update& update) {
    return Prng(peer::position_of(update.member) + rank_of(update)).next();
}

}  // namespace

NodeId Roster::at(size_t index) const {
    return index < founders_->size() ? (*founders_)[index] : joined_[index - founders_->size()];
}

bool Roster::knows(NodeId member) const {
    return entries_.contains(member) ||
           std::binary_search(founders_->begin(), founders_->end(), member);
}

Update Roster::of(NodeId member) const {
    const auto entry = entries_.find(member);
    return entry == entries_.end() ? Update{.member = member} : entry->second.update;
}

bool Roster::apply(const Update& update) {
    if (!knows(update.member))
        joined_.push_back(update.member);
    else if (rank_of(update) <= rank_of(of(update.member)))
        return false;
    if (entries_.contains(update.member)) digest_ ^= hash_of(of(update.member));
    digest_ ^= hash_of(update);
    second(update);
    return true;
}

void Roster::second(const Update& suspicion) {
    Entry& entry = entries_[suspicion.member];
    queue_.erase({entry.sent, suspicion.member});
    entry = {suspicion, 0};
    queue_.emplace(0, suspicion.member);
}

std::vector<Update> Roster::gossip() {
    std::vector<Update> updates;
    for (; !queue_.empty() && updates.size() < kUpdatesInMessage; queue_.erase(queue_.begin()))
        updates.push_back(of(queue_.begin()->second));
    const auto repeats = static_cast<uint32_t>(std::bit_width(size())) + 2;
    for (const Update& update : updates)
        if (const uint32_t sent = ++entries_[update.member].sent; sent < repeats)
            queue_.emplace(sent, update.member);
    return updates;
}

std::vector<Update> Roster::differences() const {
    std::vector<Update> updates;
    updates.reserve(entries_.size());
    for (const auto& [member, entry] : entries_)
        updates.push_back(entry.update);
    return updates;
}

}  // namespace asterias::swim
