#include "core/restore/mixture.h"

#include "base/checksum/crc32c.h"

namespace asterias::restore {
namespace {

// Two histories differ from their first entries on, so older checksums can be dropped.
constexpr size_t kChecksumsKept = 1'000'000;

uint32_t checksum_at(const stream::Run& run, LogIndex index) {
    const auto entry = std::ranges::lower_bound(run.effects, index, {}, &stream::Effects::index);
    return entry != run.effects.end() && entry->index == index ? crc32c(entry->payload.view()) : 0;
}

}  // namespace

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
