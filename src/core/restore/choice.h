// core/restore/choice.h: where to look for the moment that the operator wants. The names of files
// are enough for that, so the cost of a search does not grow with the length of the history.
// Threading: pure functions.
#pragma once

#include <set>

#include "core/backup/layout.h"
#include "core/restore/limits.def"

namespace asterias::restore {

struct Wish {
    std::optional<int64_t> to_ms{};  // nothing for the latest moment
    uint64_t timeline = 0;           // 0 if the operator has named none
    bool allows_inexact = false;
};

// The files of one timeline.
struct History {
    backup::Timeline timeline{};
    int64_t first_ms = 0;          // when its oldest backup was finished
    std::set<uint64_t> backups{};  // their IDs
    std::set<backup::SegmentName> segments{};
};

// Both ends are labels of moments, and no two segments between them are further apart than those of
// an idle cluster.
struct Window {
    int64_t from_ms = 0, to_ms = 0;
    bool operator==(const Window&) const = default;
};
// Returns the windows in ascending order. A gap in the entries shows only in a replay.
std::vector<Window> windows_of(const History& history);

// Returns a position in `all`. It never guesses between two clusters or two branches.
// Errors: NotFound, Conflict (the wish must name a timeline).
Result<size_t> choose_timeline(const std::vector<History>& all, const Wish& wish);

// Returns the segments that may have the wanted moment, the most promising one first.
std::vector<backup::SegmentName> segments_to_search(const History& history,
                                                    std::optional<int64_t> to_ms);
// True if a restore to this time may use the moment.
inline bool is_near(const stream::Moment& moment, int64_t to_ms) {
    return moment.label_ms <= to_ms && moment.label_ms >= to_ms - kDistanceMsMax;
}
// The error for a time without a moment. It names the nearest moments.
std::unexpected<Error> no_moment_at(const History& history, int64_t to_ms);

// Returns the numbers that no segment has, between the lowest and the highest one, as ranges.
std::vector<std::pair<uint64_t, uint64_t>> holes_of(const History& history);

// Returns a text such as 2026-03-01T09:12:40.120Z, which --to accepts.
std::string text_of_label(int64_t label_ms);
// Returns a text such as "timeline 5f0c… of cluster 91ab…, from … to …".
std::string describe(const History& history);

}  // namespace asterias::restore
