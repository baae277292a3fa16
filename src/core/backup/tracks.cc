#include "core/backup/tracks.h"

#include <algorithm>

#include "core/stream/rows.h"

namespace asterias::backup {
namespace {

// Each change of data in these three facets writes an element. So do the heartbeats of a node that
// runs jobs, and those of Patroni.
bool is_heartbeat(kv::Facet facet, const kv::Write& write) {
    const std::string_view key = write.key.view();
    if (facet != kv::Facet::Names && facet != kv::Facet::Jobs && facet != kv::Facet::Etcd)
        return false;
    if (!write.until.empty()) return false;
    if (!key.starts_with(static_cast<char>(kv::Space::Elements))) return true;
    const std::string_view own = key.substr(std::min<size_t>(kv::kElementPrefixBytes, key.size()));
    return (facet == kv::Facet::Jobs && own.starts_with('h')) ||
           (facet == kv::Facet::Etcd && own.contains("/asterias-sql/"));
}

}  // namespace

TrackedBase::TrackedBase(Base base, std::string_view bits)
    : base_(std::move(base)), touched_(base_.chunks.size(), true) {
    if (bits.size() != (touched_.size() + 7) / 8) return;
    for (size_t i = 0; i < touched_.size(); ++i)
        touched_[i] = (bits[i / 8] >> (i % 8) & 1) != 0;
    untouched_ = static_cast<size_t>(std::ranges::count(touched_, false));
}

std::string TrackedBase::bits() const {
    std::string bits((touched_.size() + 7) / 8, '\0');
    for (size_t i = 0; i < touched_.size(); ++i)
        if (touched_[i]) bits[i / 8] = static_cast<char>(bits[i / 8] | 1 << (i % 8));
    return bits;
}

size_t TrackedBase::index_of(const Bytes& key) const {
    const auto behind = std::ranges::upper_bound(base_.chunks, key, {}, &Chunk::from);
    return static_cast<size_t>(behind - base_.chunks.begin()) - 1;
}

void TrackedBase::note(const kv::Write& write) {
    if (untouched_ == 0) return;
    size_t i = index_of(write.key);
    do {
        if (!touched_[i]) --untouched_;
        touched_[i] = true;
    } while (++i < touched_.size() && base_.chunks[i].from < write.until);
}

void TrackedBase::append(Chunk chunk, bool is_touched) {
    base_.chunks.push_back(std::move(chunk));
    touched_.push_back(is_touched);
    if (!is_touched) ++untouched_;
}

bool TrackedBase::is_reusable(size_t i, uint64_t small_bytes) const {
    if (touched_[i]) return false;
    if (base_.chunks[i].bytes >= small_bytes) return true;
    return !(i > 0 && touched_[i - 1]) && !(i + 1 < touched_.size() && touched_[i + 1]);
}

Draft::Draft(GroupId group, LogIndex from, uint64_t first_segment)
    : built_({.group = group, .from = from, .through = from, .first_segment = first_segment}) {}

std::optional<stream::KeyRange> Draft::next(const TrackedBase* predecessor, uint64_t small_bytes) {
    lowest_.reset();
    while (!is_complete_) {
        if (!predecessor || !predecessor->has_untouched()) return stream::KeyRange{cursor_, {}};
        const std::vector<Chunk>& old = predecessor->base_.chunks;
        const auto start_of = [&old](size_t i) { return i < old.size() ? old[i].from : Bytes(); };
        size_t i = predecessor->index_of(cursor_);
        if (old[i].from == cursor_ && predecessor->is_reusable(i, small_bytes)) {
            built_.append(old[i], false);
            advance(start_of(i + 1));
            continue;
        }
        for (++i; i < old.size() && !predecessor->is_reusable(i, small_bytes);)
            ++i;
        return stream::KeyRange{cursor_, start_of(i)};
    }
    return std::nullopt;
}

void Draft::add(Chunk chunk, Bytes until, LogIndex applied) {
    chunk.from = cursor_;
    built_.append(std::move(chunk), lowest_ && (until.empty() || *lowest_ < until));
    built_.base_.through = std::max(built_.base_.through, applied);
    advance(until.empty() ? Bytes() : Bytes::copy(until.view()));
}

void Draft::advance(Bytes until) {
    is_complete_ = until.empty();
    cursor_ = std::move(until);
}

void Draft::note(const kv::Write& write) {
    if (is_complete_) return built_.note(write);
    if (write.key < cursor_) {
        built_.note(write);
        if (write.until > cursor_) lowest_ = cursor_;
    } else if (!lowest_ || write.key < *lowest_) {
        lowest_ = write.key;
    }
}

Result<> Track::note(const stream::Run& run) {
    for (const stream::Effects& effects : run.effects) {
        if (!draft && !(base && base->has_untouched())) break;
        const auto writes = TRY(stream::writes_of(run.group, effects.payload));
        for (const kv::Write& write : writes) {
            if (base) base->note(write);
            if (draft) draft->note(write);
        }
    }
    shipped = run.through;
    return {};
}

void Track::skip_to(LogIndex index) {
    start = shipped = index;
    base.reset();
    draft.reset();
}

const Base* Track::best_base() const {
    if (draft && draft->is_complete() && stored && *stored >= draft->built().base().through)
        return &draft->built().base();
    return base ? &base->base() : nullptr;
}

Tracks::Tracks(const Progress& progress, const Backup* backup) {
    for (const GroupProgress& group : progress.groups) {
        Track& track = tracks_[group.group];
        track.stored = track.shipped = group.stored;
        if (group.first_segment == 0 || (!backup && progress.backup != 0)) continue;
        if (const Base* base = backup ? backup->base_of(group.group) : nullptr)
            track.base.emplace(*base, group.touched);
        else
            track.base.emplace(Base{.group = group.group, .first_segment = group.first_segment});
    }
}

Track* Tracks::find(GroupId group) {
    const auto found = tracks_.find(group);
    return found == tracks_.end() ? nullptr : &found->second;
}

void Tracks::follow(const stream::Moment& moment, uint64_t open_segment) {
    const bool is_first = tracks_.empty();
    for (const auto& [group, index] : moment.groups) {
        const auto [entry, is_new] = tracks_.try_emplace(group);
        entry->second.last_moment = moment.number;
        if (!is_new) continue;
        if (is_first)
            entry->second.skip_to(index);
        else
            entry->second.base.emplace(Base{.group = group, .first_segment = open_segment});
    }
}

bool Tracks::can_restore(const stream::Moment& moment, uint64_t lost) const {
    return std::ranges::all_of(moment.groups, [&](const stream::Position& position) {
        const auto found = tracks_.find(position.group);
        if (found == tracks_.end() || !found->second.base) return false;
        const Base& base = found->second.base->base();
        return base.through <= position.index && base.first_segment > lost;
    });
}

bool Tracks::may_restore(const stream::Moment& moment) const {
    return std::ranges::all_of(moment.groups, [&](const stream::Position& position) {
        const auto found = tracks_.find(position.group);
        if (found == tracks_.end()) return false;
        const Track& track = found->second;
        return track.base || (track.draft && track.draft->is_complete() &&
                              track.draft->built().base().through <= position.index);
    });
}

std::vector<stream::Position> Tracks::shipped() const {
    std::vector<stream::Position> positions;
    positions.reserve(tracks_.size());
    for (const auto& [group, track] : tracks_)
        positions.push_back({group, track.shipped});
    return positions;
}

void Tracks::note_stored(const std::vector<stream::Position>& positions) {
    for (const auto& [group, index] : positions)
        if (Track* track = find(group)) track->stored = index;
}

// The bits may be ahead of the stored position, which does no harm.
std::vector<GroupProgress> Tracks::progress() const {
    std::vector<GroupProgress> groups;
    for (const auto& [group, track] : tracks_) {
        if (!track.stored) continue;
        GroupProgress& one = groups.emplace_back(group, *track.stored);
        if (!track.base) continue;
        one.first_segment = track.base->base().first_segment;
        one.touched = track.base->bits();
    }
    return groups;
}

std::vector<Base> Tracks::bases() const {
    std::vector<Base> bases;
    for (const auto& [group, track] : tracks_)
        if (const Base* base = track.best_base(); base && track.stored) bases.push_back(*base);
    return bases;
}

void Tracks::adopt(const Backup& backup) {
    for (auto& [group, track] : tracks_) {
        const auto draft = std::exchange(track.draft, nullptr);
        const Base* base = backup.base_of(group);
        if (draft && draft->is_complete() && base && *base == draft->built().base())
            track.base = draft->built();
        // Pruning deletes the chunks that a backup does not list, so none of them may be reused.
        if (!base && track.base && !track.base->base().chunks.empty()) track.base.reset();
    }
}

bool changes_data(const catalogue::Catalogue& catalogue, const stream::Run& run) {
    if (run.effects.empty() || run.group == kSystemGroup) return false;
    const catalogue::Keyspace* keyspace = catalogue.of(run.group);
    const kv::Facet facet = keyspace ? keyspace->facet() : kv::Facet::None;
    if (facet == kv::Facet::Locks || facet == kv::Facet::Limits) return false;
    if (facet == kv::Facet::None) return true;
    const Bytes leases = kv::database_prefix(keyspace->id, kv::kLeaseDatabase);
    const auto is_idle = [&](const kv::Write& write) {
        return write.key.view().starts_with(leases.view()) || is_heartbeat(facet, write);
    };
    return std::ranges::any_of(run.effects, [&](const stream::Effects& entry) {
        const auto writes = stream::writes_of(run.group, entry.payload);
        return !writes || !std::ranges::all_of(*writes, is_idle);
    });
}

}  // namespace asterias::backup
