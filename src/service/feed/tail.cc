#include "service/feed/tail.h"

#include <algorithm>

namespace asterias::feed {
namespace {

// Without its events.
size_t fixed_bytes_of(Tail& tail) {
    return 1024 * (1 + tail.parts().size()) + tail.subscription().selection().filter.text.size();
}

}  // namespace

Tail::Tail(Tails& all, Selection selection)
    : all_(all), subscription_(all.channel_, std::move(selection), *this) {
    for (const KeyspaceId keyspace : subscription_.keyspaces()) {
        parts_.push_back({keyspace});
        if (subscription_.is_open(keyspace)) on_open(keyspace);
    }
}

Tail::~Tail() { all_.bytes_ -= bytes_; }

Tail::Part& Tail::part_of(KeyspaceId keyspace) {
    return *std::ranges::lower_bound(parts_, keyspace, {}, &Part::keyspace);
}

void Tail::on_event(KeyspaceId keyspace, const Event& event) {
    if (has_moved_ || event.change == Change::Step) return;
    part_of(keyspace).events.emplace_back(all_.clock_.now(), event);
    bytes_ += event.bytes();
    all_.bytes_ += event.bytes();
    if (bytes_ > kTailBytesMax) trim(kTailBytesMax);
    if (all_.bytes_ > kTailsBytesMax) all_.make_room();
    tell();
}

void Tail::on_open(KeyspaceId keyspace) {
    if (has_moved_) return;
    Part& part = part_of(keyspace);
    part.is_open = true;
    part.from = subscription_.reached(keyspace);
    tell();
}

void Tail::on_lost(KeyspaceId keyspace) {
    if (has_moved_) return;
    Part& part = part_of(keyspace);
    while (!part.events.empty())
        drop_first(part);
    part.quiet_from = part.from;
    part.quiet_until = subscription_.reached(keyspace);
    part.is_open = false;
    ++part.losses;
}

void Tail::on_moved() {
    has_moved_ = true;
    trim(0);
    tell();
}

void Tail::drop_first(Part& part) {
    const Event& first = part.events.front().second;
    part.from = first.at.next();
    bytes_ -= first.bytes();
    all_.bytes_ -= first.bytes();
    part.events.pop_front();
}

void Tail::trim(size_t bytes_max, Instant since) {
    const auto first_of = [](const Part& part) {
        return part.events.empty() ? Instant::max() : part.events.front().first;
    };
    while (bytes_ > 0) {
        Part& oldest = *std::ranges::min_element(parts_, {}, first_of);
        if (bytes_ <= bytes_max && first_of(oldest) >= since) return;
        drop_first(oldest);
    }
}

void Tail::tell() {
    if (waking_.empty()) return;
    std::map<uint64_t, const std::function<void()>*> in_order;
    for (const auto& [news, order] : std::exchange(waking_, {}))
        in_order[order] = news;
    for (const auto& [order, news] : in_order)
        if (*news) (*news)();
}

std::shared_ptr<Tail> Tails::open(const Selection& selection) {
    std::shared_ptr<Tail>& tail = tails_[selection];
    if (tail && tail->readers_ == 0) remove_unused(*tail);
    if (!tail || tail->has_moved()) tail = std::make_shared<Tail>(*this, selection);
    ++tail->readers_;
    return tail;
}

void Tails::close(Tail& tail) {
    const auto known = tails_.find(tail.subscription().selection());
    if (--tail.readers_ > 0 || known == tails_.end() || known->second.get() != &tail) return;
    tail.unused_since_ = clock_.now();
    tail.unused_at_ = unused_.insert(unused_.end(), &tail);
    unused_bytes_ += fixed_bytes_of(tail);
    while (unused_bytes_ > kUnusedTailsBytesMax) {
        const auto oldest = tails_.find(unused_.front()->subscription().selection());
        remove_unused(*oldest->second);
        tails_.erase(oldest);
    }
}

void Tails::remove_unused(Tail& tail) {
    unused_.erase(tail.unused_at_);
    unused_bytes_ -= fixed_bytes_of(tail);
}

void Tails::expire() {
    const Instant since = clock_.now() - kTailTime;
    for (auto it = tails_.begin(); it != tails_.end();) {
        Tail& tail = *it->second;
        tail.trim(kTailBytesMax, since);
        const bool ends = tail.readers_ == 0 && tail.unused_since_ < since;
        if (ends) remove_unused(tail);
        it = ends ? tails_.erase(it) : std::next(it);
    }
}

// The tails above half the mean have half of all bytes, so this frees a quarter at least.
void Tails::make_room() {
    const auto used = std::ranges::count_if(tails_, [](auto& one) { return one.second->bytes_; });
    const size_t half_mean = bytes_ / static_cast<size_t>(2 * used);
    for (const auto& [selection, tail] : tails_)
        if (tail->bytes_ > half_mean) tail->trim(tail->bytes_ / 2);
}

}  // namespace asterias::feed
