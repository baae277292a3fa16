#include "service/feed/reader.h"

#include <algorithm>

#include "base/mutant.h"

namespace asterias::feed {

Reader::Reader(Tails& tails, const Selection& selection, uint16_t database,
               const std::optional<Cursor>& from)
    : tails_(tails),
      tail_(tails.open(selection)),
      database_(database),
      places_(tail_->parts().size()) {
    if (!from) return;
    if (!std::ranges::equal(*from, tail_->parts(), {}, &Cursor::value_type::first,
                            &Tail::Part::keyspace))
        gap_ = Gap::Moved;
    for (size_t i = 0; i < places_.size() && !gap_; ++i)
        places_[i].at = (*from)[i].second;
}

Reader::~Reader() {
    tail_->forget(on_news);
    tails_.close(*tail_);
}

bool Reader::has_next() {
    is_live_ = false;
    if (tail_->has_moved() && !gap_) gap_ = Gap::Moved;
    if (gap_ || places_.empty()) return false;
    for (size_t i = 0; i < places_.size(); ++i)
        if (const Tail::Part& part = tail_->parts()[i]; !places_[i].at && part.is_open)
            places_[i].at = tail_->subscription().reached(part.keyspace);
    if (std::ranges::all_of(places_, [](const Place& place) { return place.at.has_value(); })) {
        // The events of one command stay together, and then the next keyspace has its turn.
        if (const Event* same = first_of(turn_); same && same->revision() == last_) return true;
        for (size_t left = places_.size(); left > 0 && !gap_; --left) {
            turn_ = (turn_ + 1) % places_.size();
            if (first_of(turn_)) return true;
        }
        is_live_ = !gap_ && std::ranges::all_of(places_, &Place::is_live);
    }
    tail_->wake(on_news);
    return false;
}

std::pair<KeyspaceId, Event> Reader::next() {
    Event event = *first_of(turn_);
    places_[turn_].at = event.at.next();
    last_ = event.revision();
    return {tail_->parts()[turn_].keyspace, std::move(event)};
}

const Event* Reader::first_of(size_t part) {
    Place& place = places_[part];
    place.is_live = false;
    for (Events& events = place.replayed; !events.empty(); events.pop_back())
        if (events.back().at >= *place.at && counts(events.back()))
            return gap_ ? nullptr : &events.back();
    place.replayed.shrink_to_fit();
    place.at = std::max(*place.at, place.replayed_until);
    if (place.refused) gap_ = place.refused;
    const Tail::Part& tail = tail_->parts()[part];
    if (gap_ || !tail.is_open) return nullptr;
    if (place.at >= tail.quiet_from) place.at = std::max(*place.at, tail.quiet_until);
    if (place.at >= tail.from || MUTANT(feed_ignores_gap)) return first_in_tail(part);
    if (std::exchange(place.asked, tail.losses) != tail.losses) ask(part);
    return nullptr;
}

const Event* Reader::first_in_tail(size_t part) {
    Place& place = places_[part];
    const Tail::Part& tail = tail_->parts()[part];
    const auto position = [](const auto& held) { return held.second.at; };
    for (auto it = std::ranges::lower_bound(tail.events, *place.at, {}, position);
         it != tail.events.end(); ++it) {
        place.at = it->second.at;
        if (counts(it->second)) return gap_ ? nullptr : &it->second;
    }
    place.at = std::max(*place.at, tail_->subscription().reached(tail.keyspace));
    place.is_live = true;
    return nullptr;
}

void Reader::ask(size_t part) {
    const auto take = [alive = std::weak_ptr(self_), part](Replayed replayed) {
        const auto self = alive.lock();
        if (!self) return;
        Place& place = (*self)->places_[part];
        place.asked.reset();
        if (replayed.status == Replayed::Status::Compacted) place.refused = Gap::Compacted;
        if (replayed.status == Replayed::Status::NoHistory) place.refused = Gap::NoHistory;
        for (auto it = replayed.events.rbegin(); it != replayed.events.rend(); ++it)
            place.replayed.push_back(std::move(*it));
        place.replayed_until = replayed.next;
        if ((*self)->on_news) (*self)->on_news();
    };
    const Tail::Part& tail = tail_->parts()[part];
    tail_->subscription().replay(tail.keyspace, *places_[part].at, tail.from, take);
}

bool Reader::counts(const Event& event) {
    if (event.change == Change::Overflow) gap_ = Gap::Overflow;
    if (event.change != Change::Moved)
        return event.database == database_ || event.database == kAllDatabases;
    const auto& [filter, keyspace] = tail_->subscription().selection();
    const std::string_view wanted = filter.text.view(), moved = event.key.view();
    const bool concerns = wanted.starts_with(moved) ||
                          (filter.kind == Filter::Kind::Prefix && moved.starts_with(wanted));
    if (concerns && keyspace.empty()) gap_ = Gap::Moved;
    return gap_.has_value();
}

Cursor Reader::cursor() const {
    Cursor cursor;
    for (size_t i = 0; i < places_.size(); ++i)
        cursor.emplace_back(tail_->parts()[i].keyspace, places_[i].at.value_or(Position()));
    return cursor;
}

bool Reader::has_history() const {
    const Subscription& subscription = tail_->subscription();
    return std::ranges::all_of(subscription.keyspaces(),
                               [&](KeyspaceId one) { return subscription.has_history(one); });
}

}  // namespace asterias::feed
