// service/feed/reader.h: the feed of some keys of one database. A reader returns every change from
// its cursor on, once and in the order of each part, or it ends with a Gap. It takes the latest
// events from the tail of its selection, and asks the history for those before it.
//
// A part enters the cursor when it serves, and is read from its beginning, but only after the
// retired parts that had its slots. Those leave the cursor when they are read to their end. So the
// changes of a key keep their order over a split or merge.
// Threading: one shard.
#pragma once

#include "service/feed/cursor.h"
#include "service/feed/tail.h"

namespace asterias::feed {

// Why events are missing.
enum class Gap : uint8_t {
    Compacted,  // the history does not reach back so far
    NoHistory,
    Moved,     // the cursor is that of other keys, keyspaces or partitions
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

    bool has_keyspaces() const { return !tail_->strands().empty(); }
    // Looks for the next event, and asks the history if it has to.
    bool has_next();
    // Requires: has_next() has just returned true. The event is a Put, a Delete or a Flush.
    std::pair<Part, Event> next();

    // These hold as of the last has_next().
    // It has no event, and has returned all that the leaders have sent.
    bool is_live() const { return is_live_; }
    // Set when the events before the gap are taken.
    std::optional<Gap> gap() const { return gap_; }
    // Behind the last event that next() has returned. Requires: it was live, or had an event.
    Cursor cursor() const;
    bool has_history() const;

private:
    struct PartitionCursor {
        KeyspaceId id;
        std::optional<Position> at{};  // of the first event that was not returned
        Events replayed{};             // the last one first
        Position replayed_until{};
        std::optional<Gap> refused{};
        std::optional<uint64_t> asked{};  // Tail::Strand::losses when a replay was asked for
        bool is_live = false;
        bool is_held = false;  // a part that precedes it is not read to its end
    };

    const Tail::Strand& strand_of(const PartitionCursor& place) const {
        return tail_->strands().at(place.id);
    }
    // Brings the places in line with the parts of the tail. False if it cannot, or not yet.
    bool follow_parts();
    // False if the places do not lead to all parts that serve.
    bool add_successors();
    // True if there were any.
    bool drop_ended();
    void hold_successors();
    // Makes it the turn of a place that has an event, if there is one.
    bool find_turn();
    const Event* first_of(PartitionCursor& place);
    const Event* first_in_tail(PartitionCursor& place);
    void ask(const PartitionCursor& place);
    // False if the event is passed over. Sets gap_ if the reader ends at it.
    bool counts(const Event& event);

    Tails& tails_;
    const std::shared_ptr<Tail> tail_;
    const uint16_t database_;
    std::vector<PartitionCursor> places_;  // ascending
    uint64_t followed_ = 0;                // Tail::regroupings
    size_t turn_ = 0;                      // the place that is looked at first
    kv::Revision last_;                    // of the last event that was returned
    bool is_live_ = false;
    std::optional<Gap> gap_;
    const std::shared_ptr<Reader*> self_ = std::make_shared<Reader*>(this);  // for replays
};

}  // namespace asterias::feed
