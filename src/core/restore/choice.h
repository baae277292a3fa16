// core/restore/choice.h: which moments the files of a backup store can restore, and where to look
// for the one that the operator wants.
#pragma once

#include <map>
#include <set>

#include "core/backup/layout.h"
#include "core/restore/limits.def"

namespace asterias::restore {

// Where to look for the moment that the operator wants. The names of files are enough for that, so
// the cost of a search does not grow with the length of the history.
// Threading: pure functions.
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

// Which states of each group a backup and the runs after it can produce.
// Runs that connect are the only proof that no entry is missing, so no listing is believed.
// Threading: values.
class Coverage {
public:
    explicit Coverage(const backup::Backup& backup);

    // True unless a base has changes from after the moment.
    bool precedes(const stream::Moment& moment) const;
    // Returns the index after which the run's entries are new. Returns nothing, and ignores the
    // run, if entries before it are missing.
    std::optional<LogIndex> add(const stream::Run& run);
    // True if the base and the added runs, up to this index, make the group's state at this index.
    bool has(const stream::Position& position) const;

private:
    // A group without a base is empty at the index 0.
    struct Reach {
        LogIndex valid_from, last;
    };
    Reach reach_of(GroupId group) const;

    std::map<GroupId, Reach> groups_;
};

// Finds two histories in segments that no lineage tells apart. Version 0.3.0 wrote such segments
// after its cluster was started from a copy of its disks. Each sign is a proof:
// 1. One shift has written two segments with one number.
// 2. A later shift has a later moment at which the log of `system` is shorter.
// 3. Two segments have different entries at one index of a group.
// Threading: one owner.
class Mixture {
public:
    // `history` outlives this object.
    explicit Mixture(const History& history) : history_(history) {}

    // Takes segments of the history in the order of their names. Errors: Corrupt, with a text that
    // names the last moment before the histories part.
    Result<> add(const backup::Segment& segment);

private:
    struct Point {
        uint64_t moment = 0;
        LogIndex system{};
    };

    bool is_repeated(uint64_t number) const;
    bool goes_back(uint64_t shift, const stream::Moment& moment);
    bool differs(const stream::Run& run, bool keeps);

    const History& history_;
    stream::Stamp last_;
    int64_t sound_ms_ = 0;  // the time of the last segment whose number only one file has
    std::map<uint64_t, Point> firsts_, lasts_;                 // by shift
    std::map<GroupId, std::map<LogIndex, uint32_t>> entries_;  // checksums, or 0 without effects
    size_t kept_ = 0;                                          // of these
};

}  // namespace asterias::restore
