#include "service/feed/tail.h"

#include <algorithm>

namespace asterias::feed {
namespace {

// Without its events.
size_t fixed_bytes_of(Tail& tail) {
    return 1024 * (1 + tail.strands().size()) + tail.subscription().selection().filter.text.size();
}

}  // namespace

Tail::Tail(Tails& all, Selection selection)
    : all_(all),
      subscription_(all.channel_, std::move(selection), *this, Subscription::Reach::Past) {
    on_regrouped();
}

Tail::~Tail() { all_.bytes_ -= bytes_; }

void Tail::on_event(KeyspaceId part, const Event& event) {
    if (has_moved_ || event.change == Change::Step) return;
    strands_.at(part).events.emplace_back(all_.clock_.now(), event);
    bytes_ += event.bytes();
    all_.bytes_ += event.bytes();
    if (bytes_ > kTailBytesMax) trim(kTailBytesMax);
    if (all_.bytes_ > kTailsBytesMax) all_.make_room();
    tell();
}

void Tail::on_open(KeyspaceId part) {
    if (has_moved_) return;
    Strand& strand = strands_.at(part);
    strand.is_open = true;
    strand.from = subscription_.reached(part);
    tell();
}

void Tail::on_lost(KeyspaceId part) {
    if (has_moved_) return;
    Strand& strand = strands_.at(part);
    while (!strand.events.empty())
        drop_first(strand);
    strand.quiet_from = strand.from;
    strand.quiet_until = subscription_.reached(part);
    strand.is_open = false;
    ++strand.losses;
}

void Tail::on_moved() {
    has_moved_ = true;
    trim(0);
    tell();
}

void Tail::on_regrouped() {
    if (has_moved_) return;
    ++regroupings_;
    auto before = std::exchange(strands_, {});
    for (const Part& part : subscription_.parts()) {
        strands_.insert(before.extract(part.id));
        Strand& strand = strands_[part.id];
        strand.part = part;
        if (!strand.is_open && subscription_.is_open(part.id)) on_open(part.id);
    }
    for (auto& [id, gone] : before)
        while (!gone.events.empty())
            drop_first(gone);
    tell();
}

void Tail::drop_first(Strand& strand) {
    const Event& first = strand.events.front().second;
    strand.from = first.at.next();
    bytes_ -= first.bytes();
    all_.bytes_ -= first.bytes();
    strand.events.pop_front();
}

void Tail::trim(size_t bytes_max, Instant since) {
    const auto first_of = [](const auto& one) {
        return one.second.events.empty() ? Instant::max() : one.second.events.front().first;
    };
    while (bytes_ > 0) {
        auto& oldest = *std::ranges::min_element(strands_, {}, first_of);
        if (bytes_ <= bytes_max && first_of(oldest) >= since) return;
        drop_first(oldest.second);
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
    tail.unused_bytes_ = fixed_bytes_of(tail);
    unused_bytes_ += tail.unused_bytes_;
    while (unused_bytes_ > kUnusedTailsBytesMax) {
        const auto oldest = tails_.find(unused_.front()->subscription().selection());
        remove_unused(*oldest->second);
        tails_.erase(oldest);
    }
}

void Tails::remove_unused(Tail& tail) {
    unused_.erase(tail.unused_at_);
    unused_bytes_ -= tail.unused_bytes_;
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
