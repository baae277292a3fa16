// service/feed/reader.h: the feed of some keys of one database. A reader returns every change from
// its cursor on, once and in the order of each part, or it ends with a Gap. It takes the latest
// events from the tail of its selection, and asks the history for those before it.
//
// A part enters the cursor when it serves, and is read from its beginning, but only after the
// retired parts that had its slots. Those leave the cursor when they are read to their end. So the
// changes of a key keep their order over a split or merge.
// Threading: one shard.
#pragma once

#include <list>
#include <memory>
#include <string>

#include "core/feed/event.h"
#include "service/feed/channel.h"
#include "service/feed/limits.def"

namespace asterias::feed {

// Where a reader of the feed goes on, in each part. Users treat its text as opaque. A checksum
// refuses a text that was cut or that another cluster made.

using Cursor = std::vector<std::pair<KeyspaceId, Position>>;  // ascending

// Only digits, letters, dots and hyphens.
std::string text_of(const Cursor& cursor, std::string_view cluster);
std::optional<Cursor> cursor_of(std::string_view text, std::string_view cluster);

// Buffers the latest events of one selection for all of its readers. A reader is only a position,
// so the cost of an event does not grow with their number. A tail outlives its last reader for a
// while, so that a long poll can resume without reading the history. Threading: one shard.

inline constexpr Duration kTailTime = seconds(30);  // how long events and unused tails are kept

class Tails;

class Tail final : private Listener {
public:
    // The buffered events of one keyspace or partition.
    struct Strand {
        Part part;
        bool is_open = false;
        Position from{};  // while is_open, `events` holds every event from this position on
        std::deque<std::pair<Instant, Event>> events{};
        // A range without events, which ends where the stream was last lost.
        Position quiet_from{}, quiet_until{};
        uint64_t losses = 0;
    };

    Tail(Tails& all, Selection selection);
    ~Tail();

    Subscription& subscription() { return subscription_; }
    const std::map<KeyspaceId, Strand>& strands() const { return strands_; }
    // Increases whenever the set of keyspaces or partitions changes.
    uint64_t regroupings() const { return regroupings_; }
    // Whether the selected keys have moved to other keyspaces, so that no more events arrive.
    bool has_moved() const { return has_moved_; }
    // Calls `news` once, at the next change of this tail. `news` must not call the tail.
    void wake(const std::function<void()>& news) { waking_[&news] = ++wakes_; }
    void forget(const std::function<void()>& news) { waking_.erase(&news); }

private:
    friend class Tails;
    void on_event(KeyspaceId part, const Event& event) override;
    void on_open(KeyspaceId part) override;
    void on_lost(KeyspaceId part) override;
    void on_moved() override;
    void on_regrouped() override;

    void drop_first(Strand& strand);
    // Drops the oldest events until at most `bytes_max` remain and none is older than `since`.
    void trim(size_t bytes_max, Instant since = {});
    void tell();

    Tails& all_;
    Subscription subscription_;
    std::map<KeyspaceId, Strand> strands_;
    uint64_t regroupings_ = 0;
    size_t bytes_ = 0;
    bool has_moved_ = false;
    std::map<const std::function<void()>*, uint64_t> waking_;  // callback -> registration order
    uint64_t wakes_ = 0;
    size_t readers_ = 0;
    Instant unused_since_;
    size_t unused_bytes_ = 0;
    std::list<Tail*>::iterator unused_at_;
};

class Tails {
public:
    // `clock` and `channel` must outlive this object, which must outlive the tails from open().
    Tails(const port::Clock& clock, Channel& channel) : clock_(clock), channel_(channel) {}

    std::shared_ptr<Tail> open(const Selection& selection);
    void close(Tail& tail);
    // Drops events and unused tails older than kTailTime. Call about once a second until empty().
    void expire();
    const Layout& layout() const { return channel_.layout(); }
    bool empty() const { return tails_.empty(); }
    size_t bytes() const { return bytes_; }

private:
    friend class Tail;
    void make_room();
    void remove_unused(Tail& tail);

    const port::Clock& clock_;
    Channel& channel_;
    size_t bytes_ = 0, unused_bytes_ = 0;
    std::list<Tail*> unused_;  // the oldest first
    std::map<Selection, std::shared_ptr<Tail>> tails_;
};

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
