#include "edge/etcd/watches.h"

#include <algorithm>

#include "base/mutant.h"
#include "core/store/facet.h"
#include "edge/etcd/watch_stream.h"
#include "edge/shared/gateway.h"
#include "facet/etcd/store.h"

namespace asterias::edge_etcd {
namespace {

using State = Watch::State;

constexpr Duration kReadAgain = milliseconds(100), kTurnPause = microseconds(200);
constexpr Duration kHeldPause = milliseconds(20);
constexpr size_t kReadsBehindMost = 8;
// With more watches, or longer keys, the tail reads the changes of all keys.
constexpr size_t kTailRangesMost = 64, kTailRangesBytesMost = 16 * 1024;
constexpr size_t kTurnBytesMost = 1024 * 1024, kWatchWorkBytes = 1024;

constexpr std::string_view kTooLong =
    "asterias: the events of one revision exceed 30 MiB (etcd-response-bytes-max)";
constexpr std::string_view kTooLongToSend =
    "asterias: the events of one revision exceed 2 GiB (etcd-message-bytes-max)";

bool is_in_tail(State state) { return state == State::Boarding || state == State::Live; }

Answered<etcd::Changes> changes_in(const Answered<etcd::Stepped>& stepped) {
    if (!stepped) return std::unexpected(stepped.error());
    auto changes = etcd::decode<etcd::Changes>(stepped->message, SIZE_MAX);
    if (!changes) return grpc::refused(Code::Internal, changes.error().context);
    return std::move(*changes);
}

bool is_wanted(const Watch& watch, const etcd::Change& change) {
    const bool is_put = change.event.type == etcd::Event::Type::Put;
    return change.position >= watch.next && (is_put ? watch.wants_puts : watch.wants_deletions);
}

const Bytes& key_of(const etcd::Change* change) { return change->event.kv.key; }

// For the header of a response with these changes. Some clients resume behind it, so it is not the
// revision of the store if the read has ended before that.
int64_t last_revision_of(const etcd::Changes& changes) {
    return etcd::revision_at(changes.until) - 1;
}

}  // namespace

Watches::Watches(edge::Gateway& gateway, Backend& backend)
    : gateway_(gateway),
      backend_(backend),
      tail_timer_(gateway.shard),
      behind_timer_(gateway.shard) {}

Watch* Watches::find(uint64_t serial) const {
    const auto found = all_.find(serial);
    return found == all_.end() ? nullptr : found->second;
}

void Watches::add(Watch& watch, int64_t revision) {
    all_[watch.serial = ++last_serial_] = &watch;
    if (!subscription_ && gateway_.about.feed)
        subscription_.emplace(*gateway_.about.feed,
                              feed::Selection{.filter = {feed::Filter::Kind::Key, kv::kFacetKey},
                                              .facet = kv::Facet::Etcd},
                              static_cast<feed::Listener&>(*this));
    enter(watch, etcd::revision_at(watch.next) > revision ? State::Joining : State::Behind);
}

void Watches::remove(Watch& watch) {
    if (is_in_tail(watch.state)) index(watch, false);
    all_.erase(watch.serial);
}

void Watches::resume(Watch& watch) { enter(watch, State::Behind); }

int64_t Watches::reached(const Watch& watch) const {
    return etcd::revision_at(std::max(watch.next, watch.state == State::Live ? tail_ : 0)) - 1;
}

// Reads begin in a later callback, so that a caller may still be walking over watches.
void Watches::enter(Watch& watch, State state) {
    if (watch.state == State::Live) watch.next = std::max(watch.next, tail_);
    if (is_in_tail(state) != is_in_tail(watch.state)) index(watch, is_in_tail(state));
    watch.state = state;
    if (state == State::Joining) {
        joining_.push_back(watch.serial);
        wake();
    } else if (state == State::Behind) {
        behind_.push_back(watch.serial);
        if (!behind_timer_.running()) behind_timer_.start({}, [this] { read_behind(); });
    }
}

void Watches::index(Watch& watch, bool is_in) {
    if (watch.wants_previous) is_in ? ++wanting_previous_ : --wanting_previous_;
    if (!watch.range.is_one_key())
        is_in ? void(on_ranges_.insert(watch.serial)) : void(on_ranges_.erase(watch.serial));
    else if (is_in)
        on_keys_.emplace(watch.range.first, watch.serial);
    else
        on_keys_.erase({watch.range.first, watch.serial});
}

// `batch` is in the order of the log. Returns false if the watch is blocked now.
bool Watches::deliver(Watch& watch, Batch batch, int64_t revision) {
    std::erase_if(batch, [&watch](const auto* change) { return !is_wanted(watch, *change); });
    if (batch.empty()) return true;
    if (!watch.stream->send_events(watch, batch, revision)) {
        enter(watch, State::Blocked);
        return false;
    }
    watch.next = batch.back()->position + 1;
    watch.was_idle = false;
    return true;
}

void Watches::await_progress(edge::Weak<WatchStream> stream) {
    awaiting_progress_.push_back(std::move(stream));
}

void Watches::conclude_read(const Status& status) {
    if (status == etcd::kNoLeader.status())
        for (const auto& [serial, watch] : all_)
            watch->stream->on_no_leader();
    for (auto& stream : std::exchange(awaiting_progress_, {}))
        if (stream.get() && !stream.get()->try_progress()) await_progress(std::move(stream));
}

void Watches::tick(bool notifies_progress) {
    if (all_.empty()) subscription_.reset();
    if (!notifies_progress) return;
    for (const auto& [serial, watch] : all_)
        if (std::exchange(watch->was_idle, true) && watch->wants_progress &&
            watch->state == State::Live && watch->next <= tail_)
            watch->stream->send_progress(*watch, reached(*watch));
}

// --- the tail ------------------------------------------------------------------------------------

void Watches::wake() {
    if (!std::exchange(is_tail_due_, true) && !is_reading_tail_)
        tail_timer_.start({}, [this] { read_tail(); });
}

void Watches::on_event(KeyspaceId, const feed::Event& event) {
    const bool is_idle = !is_reading_tail_ && !is_tail_due_ && has_tail_ && !tail_timer_.running();
    auto changes = is_idle && event.value
                       ? etcd::changes_in_records(*event.value, wanting_previous_ > 0)
                       : std::nullopt;
    if (!changes || changes->changes.front().position != tail_) return wake();
    is_reading_tail_ = true;
    begin_spreading(std::move(*changes));
}

std::vector<etcd::KeyRange> Watches::tail_ranges() const {
    if (on_keys_.size() + on_ranges_.size() > kTailRangesMost) return {{}};
    std::vector<etcd::KeyRange> ranges, merged;
    ranges.reserve(on_keys_.size() + on_ranges_.size());
    for (const auto& [key, serial] : on_keys_)
        ranges.push_back(find(serial)->range);
    for (const uint64_t serial : on_ranges_)
        ranges.push_back(find(serial)->range);
    std::ranges::sort(ranges, {}, &etcd::KeyRange::first);
    size_t bytes = 0;
    for (etcd::KeyRange& range : ranges) {
        bytes += range.first.size() + range.end.size();
        if (merged.empty() || !merged.back().contains(range.first))
            merged.push_back(std::move(range));
        else if (Bytes& end = merged.back().end;
                 !end.empty() && (range.end.empty() || end < range.end))
            end = range.end;
    }
    return bytes > kTailRangesBytesMost ? std::vector<etcd::KeyRange>(1) : merged;
}

// It begins at the earliest watch that joins. The live ones pass over what they have received.
void Watches::read_tail() {
    is_tail_due_ = false;
    const bool has_live = has_tail_ = !on_keys_.empty() || !on_ranges_.empty();
    etcd::Position from = has_live ? tail_ : INT64_MAX;
    for (const uint64_t serial : std::exchange(joining_, {})) {
        Watch* watch = find(serial);
        if (!watch) continue;
        if (!has_live || !MUTANT(etcd_watch_joins_late)) from = std::min(from, watch->next);
        enter(*watch, State::Boarding);
        boarding_.push_back(serial);
    }
    if (!has_live && boarding_.empty()) return;
    is_reading_tail_ = true;
    const etcd::ChangesRequest request{from, tail_ranges(), wanting_previous_ > 0, true};
    backend_.step(etcd::Step::Changes, etcd::Effect::Reads, etcd::encode(request),
                  [this](const Answered<etcd::Stepped>& read) { take_tail(read); });
}

void Watches::take_tail(const Answered<etcd::Stepped>& stepped) {
    auto changes = changes_in(stepped);
    if (!changes) return conclude_tail(std::nullopt, changes.error());
    const etcd::Position end = etcd::position_of(stepped->revision + 1);
    if (has_tail_ && end < tail_) {
        // The store was dropped and made anew, so the revisions that clients have seen are gone.
        for (const auto& [serial, watch] : std::map(all_))
            if (watch->state == State::Live)
                watch->stream->end_compacted(*watch, stepped->revision, {});
    } else if (changes->compacted || changes->is_too_long) {
        leave_tail(changes->is_too_long || etcd::revision_at(tail_) < changes->compacted);
        is_tail_due_ = true;
    } else {
        is_tail_due_ |= changes->until < end;
        is_tail_held_ = changes->is_held;
        return begin_spreading(std::move(*changes));
    }
    conclude_tail(std::nullopt, {});
}

// All watches of the tail have received the changes before `until`, if that is given.
void Watches::conclude_tail(std::optional<etcd::Position> until, const Status& status) {
    if (until) tail_ = std::exchange(has_tail_, true) ? std::max(tail_, *until) : *until;
    for (const uint64_t serial : std::exchange(boarding_, {})) {
        Watch* watch = find(serial);
        if (!watch || watch->state != State::Boarding) continue;
        if (until) watch->next = std::max(watch->next, *until);
        enter(*watch, until && *until >= tail_ ? State::Live : State::Joining);
    }
    is_reading_tail_ = false;
    const bool has_read = status.code == Code::Ok;
    if (has_read && is_tail_due_)
        tail_timer_.start(std::exchange(is_tail_held_, false) ? kHeldPause : Duration(),
                          [this] { read_tail(); });
    else if (!has_read || !subscription_ || !subscription_->is_open())
        tail_timer_.start(kReadAgain, [this] { read_tail(); });
    conclude_read(status);
}

// Their own reads find out which of them are compacted.
void Watches::leave_tail(bool with_live) {
    for (const auto& [serial, watch] : all_)
        if (watch->state == State::Boarding || (with_live && watch->state == State::Live))
            enter(*watch, State::Behind);
}

void Watches::begin_spreading(etcd::Changes changes) {
    auto& [kept, by_key, serials] = spreading_.emplace(std::move(changes));
    by_key.reserve(kept.changes.size());
    for (const etcd::Change& change : kept.changes)
        by_key.push_back(&change);
    std::ranges::sort(by_key, {}, key_of);
    if (!by_key.empty()) serials.assign(on_ranges_.begin(), on_ranges_.end());
    for (size_t i = 0; i < by_key.size(); ++i) {
        const Bytes& key = key_of(by_key[i]);
        if (i > 0 && key == key_of(by_key[i - 1])) continue;
        for (auto it = on_keys_.lower_bound({key, 0}); it != on_keys_.end() && it->first == key;
             ++it)
            serials.push_back(it->second);
    }
    std::ranges::reverse(serials);
    spread();
}

void Watches::spread() {
    auto& [changes, by_key, serials] = *spreading_;
    for (size_t bytes = 0; !serials.empty(); serials.pop_back()) {
        if (bytes >= kTurnBytesMost) return tail_timer_.start(kTurnPause, [this] { spread(); });
        Watch* watch = find(serials.back());
        if (!watch) continue;
        Batch batch;
        for (auto it = std::ranges::lower_bound(by_key, watch->range.first, {}, key_of);
             it != by_key.end() && watch->range.contains(key_of(*it)); ++it) {
            batch.push_back(*it);
            bytes += bytes_of((*it)->event);
        }
        bytes += batch.empty() ? 0 : kWatchWorkBytes;
        std::ranges::sort(batch);  // the changes lie in the order of the log
        deliver(*watch, std::move(batch), last_revision_of(changes));
    }
    const etcd::Position until = changes.until;
    spreading_.reset();
    conclude_tail(until, {});
}

// --- watches that are behind ---------------------------------------------------------------------

void Watches::read_behind() {
    // A refusal comes at once, and puts its watch back.
    for (size_t left = behind_.size(); left > 0 && reads_behind_ < kReadsBehindMost; --left) {
        const Watch* watch = find(behind_.front());
        behind_.pop_front();
        if (!watch) continue;
        if (watch->stream->lacks_room(*watch)) {
            behind_.push_back(watch->serial);
            if (!behind_timer_.running())
                behind_timer_.start(kHeldPause, [this] { read_behind(); });
            continue;
        }
        ++reads_behind_;
        const etcd::ChangesRequest request{.from = watch->next,
                                           .ranges = {watch->range},
                                           .wants_previous = watch->wants_previous,
                                           .takes_parts = true,
                                           .rest = watch->rest};
        backend_.step(etcd::Step::Changes, etcd::Effect::Reads, etcd::encode(request),
                      [this, serial = watch->serial](const Answered<etcd::Stepped>& read) {
                          take_behind(serial, read);
                      });
    }
}

void Watches::take_behind(uint64_t serial, const Answered<etcd::Stepped>& stepped) {
    --reads_behind_;
    const auto changes = changes_in(stepped);
    Watch* watch = find(serial);
    if (watch && !changes) {
        behind_.push_back(serial);
    } else if (watch && changes->compacted) {
        watch->stream->end_compacted(*watch, changes->compacted, {});
    } else if (watch && changes->is_too_long) {
        watch->stream->end_compacted(*watch, etcd::revision_at(watch->next) + 1, kTooLong);
    } else if (watch && (!changes->rest.empty() || watch->stream->is_gathering(*watch))) {
        take_part(*watch, *changes);
    } else if (watch) {
        Batch batch;
        batch.reserve(changes->changes.size());
        for (const etcd::Change& change : changes->changes)
            batch.push_back(&change);
        if (deliver(*watch, std::move(batch), last_revision_of(*changes))) {
            watch->next = std::max(watch->next, changes->until);
            enter(*watch, etcd::revision_at(watch->next) > stepped->revision ? State::Joining
                                                                             : State::Behind);
        }
    }
    if (!behind_.empty())
        behind_timer_.start(!changes           ? kReadAgain
                            : changes->is_held ? kHeldPause
                                               : Duration(),
                            [this] { read_behind(); });
    conclude_read(changes ? Status() : changes.error());
}

// The first part is dropped if there is no room for it, and is read again when there is.
void Watches::take_part(Watch& watch, const etcd::Changes& part) {
    Watcher& stream = *watch.stream;
    if (!stream.begin_gathering(watch)) return enter(watch, State::Blocked);
    if (watch.rest.empty() && stream.lacks_room(watch)) return enter(watch, State::Behind);
    Batch batch;
    for (const etcd::Change& change : part.changes)
        if (is_wanted(watch, change)) batch.push_back(&change);
    if (!stream.gather(watch, batch))
        return stream.end_compacted(watch, etcd::revision_at(watch.next) + 1, kTooLongToSend);
    watch.rest = Bytes::copy(part.rest.view());
    if (watch.rest.empty()) {
        stream.send_gathered(watch, last_revision_of(part));
        watch.next = std::max(watch.next, part.until);
        watch.was_idle = false;
    }
    enter(watch, State::Behind);
}

}  // namespace asterias::edge_etcd
