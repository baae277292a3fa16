// core/feed/history.h: the events that a group keeps. The leader adds one record to each entry that
// has events, and deletes old ones, by ordinary writes of the same entry. So all replicas have the
// same history, and snapshots carry it (docs/internals/formats/feed.md).
//
// Invariant: while the history is on, each entry behind `horizon` that has events has a record.
#pragma once

#include <deque>

#include "core/feed/event.h"
#include "core/feed/limits.def"
#include "core/store/evaluation.h"

namespace asterias::feed {

// The events of one command, derived from its writes and its notices.
// 1. Each key whose record is written has exactly one event Put or Delete, unless all its notices
//    have an empty name.
// 2. A flush comes first, as it does among the writes.
// 3. The events take kCommandEventsBytesMax at most. Values are dropped first, then steps. If
//    the keys alone take more, there is one Overflow.
// 4. The Put of the collection of a facet has a value, too: the records of its ordered space.

// The reason for a write that has no notice. `name` must have static storage.
struct Cause {
    std::string_view name;
    char family = 0;
};

// Returns the events of a command, with their place and author left empty.
Events describe(const std::vector<kv::Write>& writes, const std::vector<kv::Notice>& notices,
                Cause otherwise);
size_t bytes_of(const Events& events);

// Events are kept until they are older than `millis`, or newer ones take `bytes`.
struct Retention {
    uint64_t millis = 0;  // 0: there is no history
    uint64_t bytes = 0;
    bool operator==(const Retention&) const = default;
    explicit operator bool() const { return millis != 0; }
};
inline constexpr Retention kDefaultRetention{600'000, uint64_t{64} << 20};
inline constexpr Retention kLeastRetention{1000, uint64_t{1} << 20};
inline constexpr Retention kMostRetention{uint64_t{366} * 24 * 3'600'000, uint64_t{1} << 40};

// What an operator chose, and the generation of the catalogue that says so.
struct Setting {
    uint64_t generation = 0;
    Retention retention;
    bool operator==(const Setting&) const = default;
};

// Records that are deleted together. A segment has a sixteenth of the retention at most, unless a
// single record is larger.
struct Segment {
    LogIndex last;
    int64_t last_ms = 0;
    uint64_t bytes = 0;
    bool operator==(const Segment&) const = default;
};

struct HistoryState {
    Setting setting;
    LogIndex horizon;  // the events up to this entry are gone
    std::deque<Segment> segments;
    bool open = false;  // there are records behind the last segment
    bool operator==(const HistoryState&) const = default;

    bool is_on() const { return static_cast<bool>(setting.retention); }
    bool has(Position from) const { return is_on() && from.entry > horizon; }
};

Bytes state_key(GroupId group);
Bytes record_key(GroupId group, LogIndex entry);
LogIndex entry_of(const Bytes& record_key);
Bytes encode(const HistoryState& state);
// Errors, for both: Corrupt, Unsupported.
Result<HistoryState> decode_state(const Bytes& bytes);
Result<Events> decode_record(const Bytes& bytes);

// What HistoryWriter::write() adds to an entry beside the events, at most.
inline constexpr size_t kHistoryOverheadBytes = 2048;

// The part of one leadership.
class HistoryWriter {
public:
    // `state` is that of the entries up to `last`.
    HistoryWriter(GroupId group, HistoryState state, LogIndex last, int64_t now_ms);

    // A setting from an older catalogue than the state's is ignored.
    void follow(Setting wanted);
    // True if the next entry needs its events.
    bool records() const { return static_cast<bool>(wanted_.retention); }
    // True if write() has something to write even without events.
    bool is_due(int64_t now_ms) const;
    void write(LogIndex entry, const Events& events, int64_t now_ms, std::vector<kv::Write>& out);

private:
    bool is_full(int64_t now_ms) const;
    bool has_surplus(int64_t now_ms) const;

    const GroupId group_;
    HistoryState state_;
    Setting wanted_;
    Segment open_;  // the bytes of earlier leaders are not counted, so these records stay longer
    int64_t opened_ms_;
};

}  // namespace asterias::feed
