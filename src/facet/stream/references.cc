#include "facet/stream/references.h"

namespace asterias::kv {
namespace {

constexpr uint64_t kGroupLookWork = 32;  // as View::expect() counts

}  // namespace

std::optional<Deletion> deletion_named(const Bytes& word) {
    if (is_word(word, "keepref")) return Deletion::KeepsPending;
    if (is_word(word, "delref")) return Deletion::EndsPending;
    if (is_word(word, "acked")) return Deletion::IfAcknowledged;
    return std::nullopt;
}

References::References(Stream& stream, Deletion how) : stream_(stream), how_(how) {
    if (how == Deletion::KeepsPending) return;
    ConsumerGroup::visit_all(stream, [this](ConsumerGroup& group) {
        groups_.push_back(std::move(group));
        return true;
    });
    changed_.resize(groups_.size());
}

ConsumerGroup* References::find(const Bytes& name) {
    for (ConsumerGroup& group : groups_)
        if (group.name() == name) return &group;
    auto stored = ConsumerGroup::find(stream_, name);
    if (!stored) return nullptr;
    changed_.push_back(false);
    return &groups_.emplace_back(std::move(*stored));
}

bool References::acknowledge(ConsumerGroup& group, StreamId id) {
    const auto delivery = group.find_delivery(id);
    if (!delivery) return false;
    group.release(*delivery);
    changed_[&group - groups_.data()] = true;
    return true;
}

bool References::is_needed(StreamId id) const {
    stream_.elements().expect(kGroupLookWork * groups_.size());
    return std::ranges::any_of(groups_, [id](const ConsumerGroup& group) {
        return group.last_id < id || group.pending().find(id);
    });
}

bool References::give_up(StreamId id) {
    if (how_ == Deletion::IfAcknowledged) return !is_needed(id);
    if (how_ == Deletion::KeepsPending) return true;
    stream_.elements().expect(kGroupLookWork * groups_.size());
    for (ConsumerGroup& group : groups_)
        acknowledge(group, id);
    return true;
}

// An entry that was deleted earlier stays pending.
void References::end_pending_up_to(StreamId last) {
    const IdRange trimmed{stream_.edge_id(Direction::Up), last};
    for (ConsumerGroup& group : groups_)
        group.pending().visit(trimmed, [&](StreamId id, const Bytes&) {
            if (stream_.has(id)) acknowledge(group, id);
            return true;
        });
}

// The entries before the first one that a group needs go by one trim, however many they are.
uint64_t References::trim_acknowledged(uint64_t count, StreamId last) {
    const StreamId oldest = stream_.edge_id(Direction::Up);
    uint64_t at_once = count;
    for (const ConsumerGroup& group : groups_) {
        last = std::min(last, group.last_id);
        group.pending().visit({.first = oldest}, [&](StreamId id, const Bytes&) {
            at_once = std::min(at_once, stream_.count_before(id));
            return false;
        });
    }
    if (const auto unread = id_after(last))
        at_once = std::min(at_once, stream_.count_before(*unread));
    if (at_once > 0) stream_.trim(at_once);
    if (at_once == count) return count;
    std::vector<StreamId> ids;
    stream_.visit({.last = last}, Direction::Up, UINT64_MAX, [&](const Entry& entry) {
        if (!is_needed(entry.id)) ids.push_back(entry.id);
        return at_once + ids.size() < count;
    });
    if (ids.empty()) return at_once;
    const StreamId max_deleted = stream_.head.max_deleted;  // which no trim changes
    stream_.erase(ids);
    stream_.head.max_deleted = max_deleted;
    return at_once + ids.size();
}

uint64_t References::trim(uint64_t count, StreamId last) {
    if (how_ == Deletion::IfAcknowledged) return trim_acknowledged(count, last);
    if (!groups_.empty()) end_pending_up_to(stream_.id_at(count - 1));
    stream_.trim(count);
    return count;
}

bool References::store() {
    for (size_t i = 0; i < groups_.size(); ++i)
        if (changed_[i]) groups_[i].store();
    return std::ranges::count(changed_, true) > 0;
}

}  // namespace asterias::kv
