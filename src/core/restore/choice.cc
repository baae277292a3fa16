#include "core/restore/choice.h"

#include <algorithm>
#include <ranges>

#include "base/checksum/crc32c.h"
#include "base/text.h"
#include "wire/text.h"

namespace asterias::restore {
namespace {

using backup::SegmentName;

// The first segment after a time may begin before it, and two shippers may have written one.
constexpr ptrdiff_t kLaterSegmentsSearched = 3;
// Far more than a sudden end leaves unusable.
constexpr size_t kLastSegmentsSearched = 64;
constexpr int64_t kSegmentDistanceMs = backup::kIdleSegmentMs * 3 / 2;
// The nodes that a recovery has given up may ship for a while longer.
constexpr int64_t kOverlapOfRecoveryMs = 60'000;

// Leaves out the segments that only repeat the time of their predecessor.
std::vector<SegmentName> with_moments(const History& history) {
    std::map<uint64_t, int64_t> last_of_shift;
    std::vector<SegmentName> found;
    for (const SegmentName& name : history.segments)
        if (std::exchange(last_of_shift[name.shift], name.time_ms) != name.time_ms)
            found.push_back(name);
    return found;
}

std::vector<int64_t> restorable_labels(const History& history) {
    std::vector<int64_t> labels;
    for (const SegmentName& name : with_moments(history))
        if (name.time_ms >= history.first_ms) labels.push_back(name.time_ms);
    std::ranges::sort(labels);
    return labels;
}

// A backup may be usable some time before it is finished, but not before its first segment.
Window span_of(const History& history) {
    Window span{history.first_ms, history.first_ms};
    const auto named = with_moments(history);
    if (named.empty()) return span;
    const auto [first, last] = std::ranges::minmax(named, {}, &SegmentName::time_ms);
    return {std::min(span.from_ms, first.time_ms), last.time_ms};
}

// True if `later` goes on where `earlier` has ended.
bool continues(const History& later, const History& earlier) {
    const backup::Timeline &a = later.timeline, &b = earlier.timeline;
    if (a.parent == b.id) return true;
    return a.cluster == b.cluster && b.parent != a.id && a.began_ms > b.began_ms;
}

std::string lines_of(const std::vector<History>& all) {
    return join_text(all, "", [](const History& history) { return "\n  " + describe(history); });
}

// Two histories differ from their first entries on, so older checksums can be dropped.
constexpr size_t kChecksumsKept = 1'000'000;

uint32_t checksum_at(const stream::Run& run, LogIndex index) {
    const auto entry = std::ranges::lower_bound(run.effects, index, {}, &stream::Effects::index);
    return entry != run.effects.end() && entry->index == index ? crc32c(entry->payload.view()) : 0;
}

}  // namespace

std::vector<Window> windows_of(const History& history) {
    std::vector<Window> windows;
    for (const int64_t label : restorable_labels(history)) {
        if (windows.empty() || label - windows.back().to_ms > kSegmentDistanceMs)
            windows.push_back({label, label});
        windows.back().to_ms = label;
    }
    return windows;
}

Result<size_t> choose_timeline(const std::vector<History>& all, const Wish& wish) {
    if (all.empty()) return fail(Errc::NotFound, "the store has no finished scheduled backup");
    if (wish.timeline) {
        for (size_t i = 0; i < all.size(); ++i)
            if (all[i].timeline.id == wish.timeline) return i;
        return fail(Errc::NotFound, "the store lacks the timeline " +
                                        backup::text_of_timeline(wish.timeline) +
                                        ". It has:" + lines_of(all));
    }
    if (all.size() == 1) return 0;
    std::map<size_t, Window> covering;
    for (size_t i = 0; i < all.size(); ++i) {
        const Window span = span_of(all[i]);
        if (!wish.to_ms ||
            (*wish.to_ms >= span.from_ms && *wish.to_ms <= span.to_ms + kDistanceMsMax))
            covering.emplace(i, span);
    }
    std::vector<size_t> left;
    for (const auto& [i, span] : covering) {
        // A cluster may have gone on after a copy of its data was started elsewhere.
        const auto replaces = [&, i](size_t other) {
            const Window& next = covering.at(other);
            const bool is_recovery = all[other].timeline.source != all[i].timeline.source;
            return continues(all[other], all[i]) && next.to_ms >= span.to_ms &&
                   span.to_ms <= next.from_ms + (is_recovery ? kOverlapOfRecoveryMs : 0);
        };
        const bool has_ended = !wish.to_ms || *wish.to_ms > span.to_ms;
        if (!has_ended || std::ranges::none_of(std::views::keys(covering), replaces))
            left.push_back(i);
    }
    if (left.size() == 1) return left.front();
    if (covering.empty())
        return fail(Errc::NotFound, "the store has no moment at " + text_of_label(*wish.to_ms) +
                                        ". It has:" + lines_of(all));
    std::string text = "the store has several histories. Choose one with --timeline ID:";
    for (const size_t i : left)
        text += "\n  " + describe(all[i]);
    return fail(Errc::Conflict, std::move(text));
}

std::vector<SegmentName> segments_to_search(const History& history, std::optional<int64_t> to_ms) {
    std::vector<SegmentName> names = with_moments(history);
    if (!to_ms) {
        // A clock may have gone back, so the times do not show which segment is the last one.
        std::ranges::sort(names, std::greater(),
                          [](const SegmentName& n) { return std::pair(n.shift, n.number); });
        names.resize(std::min(names.size(), kLastSegmentsSearched));
        return names;
    }
    std::erase_if(names, [&](const SegmentName& n) { return n.time_ms < *to_ms - kDistanceMsMax; });
    std::ranges::sort(names, std::greater(),
                      [](const SegmentName& n) { return std::pair(n.time_ms, n); });
    const ptrdiff_t later =
        std::ranges::count_if(names, [&](const SegmentName& n) { return n.time_ms > *to_ms; });
    names.erase(names.begin(),
                names.begin() + std::max<ptrdiff_t>(later - kLaterSegmentsSearched, 0));
    return names;
}

std::unexpected<Error> no_moment_at(const History& history, int64_t to_ms) {
    const std::vector<int64_t> labels = restorable_labels(history);
    const auto after = std::ranges::upper_bound(labels, to_ms);
    std::string text = "the store has no moment at " + text_of_label(to_ms);
    if (labels.empty()) return fail(Errc::NotFound, text + ", and none after its first backup");
    if (after == labels.begin())
        text += ". The earliest one is " + text_of_label(*after);
    else if (after == labels.end())
        text += ". The latest one is " + text_of_label(labels.back()) + " (--to latest)";
    else
        text += ". The nearest ones are " + text_of_label(*(after - 1)) + " and " +
                text_of_label(*after);
    return fail(Errc::NotFound, std::move(text));
}

std::vector<std::pair<uint64_t, uint64_t>> holes_of(const History& history) {
    std::vector<std::pair<uint64_t, uint64_t>> holes;
    uint64_t last = 0;
    for (const SegmentName& name : history.segments) {
        if (last && name.number - last > 1) holes.emplace_back(last + 1, name.number - 1);
        last = name.number;
    }
    return holes;
}

std::string text_of_label(int64_t label_ms) { return wire::iso_time_of(label_ms); }

std::string describe(const History& history) {
    const std::vector<Window> windows = windows_of(history);
    const std::string name = "timeline " + backup::text_of_timeline(history.timeline.id) +
                             " of cluster " + to_string(history.timeline.cluster);
    if (windows.empty()) return name + ", without a moment";
    return name + ", from " + text_of_label(windows.front().from_ms) + " to " +
           text_of_label(windows.back().to_ms);
}

Coverage::Coverage(const backup::Backup& backup) {
    for (const backup::Base& base : backup.bases)
        groups_[base.group] = {base.through, base.from};
}

Coverage::Reach Coverage::reach_of(GroupId group) const {
    const auto found = groups_.find(group);
    return found == groups_.end() ? Reach{} : found->second;
}

bool Coverage::precedes(const stream::Moment& moment) const {
    return std::ranges::all_of(moment.groups, [this](const stream::Position& position) {
        return reach_of(position.group).valid_from <= position.index;
    });
}

std::optional<LogIndex> Coverage::add(const stream::Run& run) {
    LogIndex& last = groups_[run.group].last;
    if (run.after > last) return std::nullopt;
    return std::exchange(last, std::max(last, run.through));
}

bool Coverage::has(const stream::Position& position) const {
    const Reach reach = reach_of(position.group);
    return reach.valid_from <= position.index && position.index <= reach.last;
}

bool Mixture::is_repeated(uint64_t number) const {
    auto name = history_.segments.lower_bound({history_.timeline.id, number, 0, INT64_MIN});
    return name != history_.segments.end() && ++name != history_.segments.end() &&
           name->number == number;
}

bool Mixture::goes_back(uint64_t shift, const stream::Moment& moment) {
    const stream::Position* system = moment.find(kSystemGroup);
    if (!system) return false;
    const Point point{moment.number, system->index};
    const auto contradicts = [&point](const auto& other) {
        return other.second.moment < point.moment ? other.second.system > point.system
                                                  : other.second.system < point.system;
    };
    firsts_.try_emplace(shift, point);
    lasts_[shift] = point;
    return std::ranges::any_of(firsts_, contradicts) || std::ranges::any_of(lasts_, contradicts);
}

bool Mixture::differs(const stream::Run& run, bool keeps) {
    if (kept_ >= kChecksumsKept) {
        entries_.clear();
        kept_ = 0;
    }
    std::map<LogIndex, uint32_t>& known = entries_[run.group];
    for (auto at = known.upper_bound(run.after); at != known.end() && at->first <= run.through;
         ++at)
        if (at->second != checksum_at(run, at->first)) return true;
    for (LogIndex index = run.after; keeps && index < run.through && kept_ < kChecksumsKept;) {
        index = index.next();
        kept_ += known.emplace(index, checksum_at(run, index)).second;
    }
    return false;
}

Result<> Mixture::add(const backup::Segment& segment) {
    const backup::SegmentName& name = segment.name;
    const stream::Stamp stamp{name.shift, name.number};
    const bool overlaps = is_repeated(name.number);
    bool is_mixed = std::exchange(last_, stamp) == stamp;
    if (segment.lineage.stamps.empty()) {
        for (const stream::Moment& moment : segment.moments)
            is_mixed |= goes_back(name.shift, moment);
        for (const stream::Run& run : segment.runs)
            is_mixed |= differs(run, overlaps);
    }
    if (!is_mixed) {
        if (!overlaps) sound_ms_ = name.time_ms;
        return {};
    }
    std::string text =
        "timeline " + backup::text_of_timeline(name.timeline) + " mixes two histories at segment " +
        std::to_string(name.number) +
        ", because disks were put back to a copy or machines were cloned. A restore would give "
        "a state that never existed";
    if (sound_ms_) text += ". The moments up to " + text_of_label(sound_ms_) + " can be restored";
    return fail(
        Errc::Corrupt,
        text +
            ". If the cluster still runs, begin a new timeline: run asterias backup schedule "
            "--off, and schedule the backups again");
}

}  // namespace asterias::restore
