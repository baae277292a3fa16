#include "service/feed/reader.h"

#include <algorithm>

#include "base/mutant.h"

namespace asterias::feed {

Reader::Reader(Channel& channel, Selection selection, uint16_t database, std::optional<Cursor> from)
    : channel_(channel), subscription_(channel, std::move(selection), *this), database_(database) {
    for (const KeyspaceId keyspace : subscription_.keyspaces())
        parts_.push_back({keyspace});
    if (from && !std::ranges::equal(*from, parts_, {}, &Cursor::value_type::first, &Part::keyspace))
        gap_ = Gap::Moved;
    for (size_t i = 0; i < parts_.size() && !gap_; ++i) {
        parts_[i].has_begun = from.has_value();
        if (from) parts_[i].filled = (*from)[i].second;
        if (subscription_.is_open(parts_[i].keyspace)) on_open(parts_[i].keyspace);
    }
}

Reader::~Reader() { release(unread_bytes_); }

bool Reader::has_begun() const { return std::ranges::all_of(parts_, &Part::has_begun); }
bool Reader::is_live() const { return !gap_ && std::ranges::all_of(parts_, &Part::is_live); }

bool Reader::has_history() const {
    return std::ranges::all_of(subscription_.keyspaces(),
                               [this](KeyspaceId one) { return subscription_.has_history(one); });
}

bool Reader::has_next() const {
    return has_begun() &&
           std::ranges::any_of(parts_, [](const Part& part) { return !part.ready.empty(); });
}

std::pair<KeyspaceId, Event> Reader::next() {
    while (parts_[turn_].ready.empty())
        turn_ = (turn_ + 1) % parts_.size();
    Part& part = parts_[turn_];
    Event event = std::move(part.ready.front());
    part.ready.pop_front();
    release(event.bytes());
    // The events of one command stay together.
    if (part.ready.empty() || part.ready.front().revision() != event.revision())
        turn_ = (turn_ + 1) % parts_.size();
    catch_up(part);
    return {part.keyspace, std::move(event)};
}

Cursor Reader::cursor() const {
    Cursor cursor;
    for (const Part& part : parts_) {
        Position at = part.ready.empty() ? part.filled : part.ready.front().at;
        if (part.ready.empty() && part.is_live() && !gap_)
            at = std::max(at, subscription_.reached(part.keyspace));
        cursor.emplace_back(part.keyspace, at);
    }
    return cursor;
}

Reader::Part& Reader::part_of(KeyspaceId keyspace) {
    return *std::ranges::lower_bound(parts_, keyspace, {}, &Part::keyspace);
}

bool Reader::wants(const Event& event) const {
    return event.change != Change::Step &&
           (event.database == database_ || event.database == kAllDatabases);
}

void Reader::on_open(KeyspaceId keyspace) {
    if (gap_) return;
    Part& part = part_of(keyspace);
    part.joined = subscription_.reached(keyspace);
    if (!std::exchange(part.has_begun, true) || MUTANT(feed_ignores_gap))
        part.filled = std::max(part.filled, *part.joined);
    catch_up(part);
    tell();
}

void Reader::on_lost(KeyspaceId keyspace) {
    if (gap_) return;
    Part& part = part_of(keyspace);
    if (part.is_live()) part.filled = std::max(part.filled, subscription_.reached(keyspace));
    part.joined.reset();
    part.is_asking = false;
    drop(part.later);
}

void Reader::on_event(KeyspaceId keyspace, const Event& event) {
    if (gap_ || !wants(event)) return;
    Part& part = part_of(keyspace);
    if (event.at < part.filled) return;
    if (unread_bytes_ > kUnreadBytesMax ||
        (unread_bytes_ > 0 && channel_.unread_bytes > Channel::kUnreadBytesMax)) {
        if (part.is_live()) part.filled = event.at;
        drop(part.later);
        part.joined = event.at.next();
        catch_up(part);
    } else if (part.is_live()) {
        add(part, event);
        tell();
    } else {
        charge(event.bytes());
        part.later.push_back(event);
    }
}

// The answer may be for a range whose end has moved since, but it begins at `filled`.
void Reader::on_replayed(KeyspaceId keyspace, Replayed replayed) {
    if (gap_) return;
    Part& part = part_of(keyspace);
    part.is_asking = false;
    if (replayed.status != Replayed::Status::Done)
        return end(replayed.status == Replayed::Status::Compacted ? Gap::Compacted
                                                                  : Gap::NoHistory);
    for (const Event& event : replayed.events)
        if (wants(event)) add(part, event);
    if (!gap_) part.filled = replayed.next;
    if (part.is_live()) {
        for (const Event& event : part.later)
            add(part, event);
        drop(part.later);
    }
    catch_up(part);
    tell();
}

void Reader::add(Part& part, const Event& event) {
    if (event.change == Change::Overflow) end(Gap::Overflow);
    if (gap_) return;
    charge(event.bytes());
    part.ready.push_back(event);
    part.filled = event.at.next();
}

void Reader::catch_up(Part& part) {
    if (gap_ || !part.joined || part.is_live() || !part.ready.empty() ||
        std::exchange(part.is_asking, true))
        return;
    subscription_.replay(part.keyspace, part.filled, *part.joined);
}

void Reader::drop(std::list<Event>& events) {
    for (const Event& event : std::exchange(events, {}))
        release(event.bytes());
}

void Reader::charge(size_t bytes) {
    unread_bytes_ += bytes;
    channel_.unread_bytes += bytes;
}

void Reader::release(size_t bytes) {
    channel_.unread_bytes -= bytes;
    unread_bytes_ -= bytes;
}

void Reader::end(Gap gap) {
    if (!gap_) gap_ = gap;
    tell();
}

}  // namespace asterias::feed
