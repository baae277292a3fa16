// service/feed/reader.h: the feed of some keys of one database. A reader returns every change from
// its cursor on, once and in the order of each keyspace, or it ends with a Gap. It takes the latest
// events from the tail of its selection, and asks the history for those before it.
// Threading: one shard.
#pragma once

#include "service/feed/cursor.h"
#include "service/feed/tail.h"

namespace asterias::feed {

// Why events are missing.
enum class Gap : uint8_t {
    Compacted,  // the history does not reach back so far
    NoHistory,
    Moved,     // a keyspace was created or dropped, or the cursor is that of other keys
    Overflow,  // one command changed too many keys
};

class Reader {
public:
    // Without a cursor it begins now. `tails` outlives it.
    Reader(Tails& tails, const Selection& selection, uint16_t database,
           const std::optional<Cursor>& from);
    Reader(const Reader&) = delete;
    ~Reader();

    // Called once after has_next() has returned false, when that may have changed. It must not call
    // the reader.
    std::function<void()> on_news;

    bool has_keyspaces() const { return !places_.empty(); }
    // Looks for the next event, and asks the history if it has to.
    bool has_next();
    // Requires: has_next() has just returned true. The event is a Put, a Delete or a Flush.
    std::pair<KeyspaceId, Event> next();

    // These hold as of the last has_next().
    // It has no event, and has returned all that the leaders have sent.
    bool is_live() const { return is_live_; }
    // Set when the events before the gap are taken.
    std::optional<Gap> gap() const { return gap_; }
    // Behind the last event that next() has returned. Requires: it was live, or had an event.
    Cursor cursor() const;
    bool has_history() const;

private:
    struct Place {
        std::optional<Position> at{};  // of the first event that was not returned
        Events replayed{};             // the last one first
        Position replayed_until{};
        std::optional<Gap> refused{};
        std::optional<uint64_t> asked{};  // Tail::Part::losses when a replay was asked for
        bool is_live = false;
    };

    const Event* first_of(size_t part);
    const Event* first_in_tail(size_t part);
    void ask(size_t part);
    // False if the event is passed over. Sets gap_ if the reader ends at it.
    bool counts(const Event& event);

    Tails& tails_;
    const std::shared_ptr<Tail> tail_;
    const uint16_t database_;
    std::vector<Place> places_;  // as the parts of the tail
    size_t turn_ = 0;            // the part that is looked at first
    kv::Revision last_;          // of the last event that was returned
    bool is_live_ = false;
    std::optional<Gap> gap_;
    const std::shared_ptr<Reader*> self_ = std::make_shared<Reader*>(this);  // for replays
};

}  // namespace asterias::feed
